// npm's etcd3 as an actor of the matrix (matrix/README).
//
// test/clients/npm/actor.js
'use strict';

const { once } = require('node:events');
const fs = require('node:fs');
const readline = require('node:readline');
const { setTimeout: sleep } = require('node:timers/promises');
const { Etcd3, EtcdLockFailedError } = require('etcd3');

const CALL_MS = 1000 * Number(process.argv[2] ?? 10);
const PAUSE_MS = 1000;

const setting = name => process.env[`MATRIX_${name}`];
const ttl = Number(setting('TTL'));
const released = Promise.withResolvers();

function say(...words) {
  console.log(words.join(' ').replace(/\s+/g, ' '));
}

function connect() {
  const options = {
    hosts: setting('ENDPOINTS').split(','),
    defaultCallOptions: call => (call.isStream ? {} : { deadline: Date.now() + CALL_MS }),
  };
  if (setting('USER')) options.auth = { username: setting('USER'), password: setting('PASSWORD') };
  if (setting('CA')) {
    const read = name => fs.readFileSync(setting(name));
    options.credentials = { rootCertificate: read('CA'), certChain: read('CERT'), privateKey: read('KEY') };
  }
  return new Etcd3(options).namespace(setting('PREFIX'));
}

const client = connect();

// Repeats the step until it succeeds, and reports each failure as a line of that kind.
async function repeat(kind, part, step) {
  for (;;) {
    try {
      return await step();
    } catch (error) {
      say(kind, part, error.message);
    }
    await sleep(PAUSE_MS);
  }
}

async function watch() {
  const list = await repeat('retry', 'watch', () => client.getAll().prefix('data/').exec());
  const name = kv => String(kv.key).slice('data/'.length);
  const view = new Map(list.kvs.map(kv => [name(kv), kv.value]));
  const show = () => say('view', 'watch', ...view.entries().map(pair => pair.join('=')));
  show();
  const watcher = client.watch().prefix('data/').startRevision(BigInt(list.header.revision) + 1n).watcher();
  watcher.on('put', kv => { view.set(name(kv), kv.value); show(); });
  watcher.on('delete', kv => { view.delete(name(kv)); show(); });
  // The library resumes the watch by itself.
  watcher.on('disconnected', error => say('error', 'watch', error.message));
  await once(watcher, 'end');
  throw new Error('the watch has ended');
}

async function keepLease() {
  const { lost } = await repeat('retry', 'lease', async () => {
    const lease = client.lease(ttl);
    const lost = once(lease, 'lost');
    lease.on('keepaliveFailed', error => say('error', 'lease', error.message));
    try {
      await lease.put('lease').value('alive');
    } catch (error) {
      lease.release();
      throw error;
    }
    return { lost };
  });
  const [error] = await lost;
  throw error;
}

// elect() and lock() wait for the lock. They return a promise of its loss and a function that releases it.
async function elect() {
  const campaign = client.election('leader', ttl).campaign('candidate');
  await campaign.wait();
  // A Campaign ignores further calls after resign() has failed.
  return { lost: once(campaign, 'error'), unlock: () => campaign.lease.revoke() };
}

async function lock() {
  for (;;) {
    try {
      const held = await client.lock('lock').ttl(ttl).acquire();
      // A Lock has no event of its own for a loss.
      return { lost: once(held.lease, 'lost'), unlock: () => held.release() };
    } catch (error) {
      // It cannot wait either, so its users poll.
      if (!(error instanceof EtcdLockFailedError)) throw error;
    }
    await sleep(PAUSE_MS);
  }
}

async function contend(part, acquire) {
  const { lost, unlock } = await repeat('error', part, acquire);
  say('held', part);
  repeat('error', part, acquire).then(() => say('passed', part));
  const [error] = await Promise.race([lost, released.promise]);
  if (error) say('lost', part, error.message);
  else await repeat('retry', part, unlock);
}

repeat('error', 'watch', watch);
repeat('error', 'lease', keepLease);
contend('election', elect);
contend('lock', lock);
readline.createInterface({ input: process.stdin }).on('close', process.exit).on('line', line => {
  const [command, key, value] = line.split(' ');
  if (command === 'release') released.resolve([]);
  else client.put(key).value(value).getPrevious().then(() => say('done', key), error => say('failed', key, error.message));
});
