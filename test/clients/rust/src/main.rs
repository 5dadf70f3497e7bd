//! The crate etcd-client as an actor of the matrix (matrix/README).
//!
//! test/clients/rust/src/main.rs

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::fmt::Display;
use std::time::Duration;
use std::{env, fs};

use etcd_client::{
    Certificate, Client, ConnectOptions, EventType, GetOptions, Identity, KeyValue, LeaderKey,
    LockOptions, PutOptions, ResignOptions, TlsOptions, WatchOptions,
};
use tokio::io::{AsyncBufReadExt, BufReader, stdin};
use tokio::sync::SetOnce;
use tokio::task::{JoinHandle, LocalSet, spawn_local};
use tokio::time::{Instant, sleep, timeout};

const CALL_TIMEOUT: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_secs(1);
const RENEWAL_INTERVAL: Duration = Duration::from_secs(2);

static RELEASED: SetOnce<()> = SetOnce::const_new();

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

fn setting(name: &str) -> String {
    env::var(format!("MATRIX_{name}")).unwrap_or_default()
}

fn key(name: &str) -> String {
    setting("PREFIX") + name
}

fn ttl() -> Duration {
    Duration::from_secs(setting("TTL").parse().expect("MATRIX_TTL is a number"))
}

fn report(kind: &str, part: &str, text: impl Display) {
    println!("{kind} {part} {}", text.to_string().replace('\n', " "));
}

async fn call<T>(
    request: impl Future<Output = std::result::Result<T, etcd_client::Error>>,
) -> Result<T> {
    Ok(timeout(CALL_TIMEOUT, request).await??)
}

/// Repeats the step until it succeeds, and reports each failure as a line of that kind.
async fn repeat<T>(kind: &str, part: &str, mut step: impl AsyncFnMut() -> Result<T>) -> T {
    loop {
        match step().await {
            Ok(result) => return result,
            Err(error) => report(kind, part, error),
        }
        sleep(PAUSE).await;
    }
}

async fn connect() -> Result<Client> {
    let mut options = ConnectOptions::new().with_auto_token_refresh(true);
    if !setting("USER").is_empty() {
        options = options.with_user(setting("USER"), setting("PASSWORD"));
    }
    if !setting("CA").is_empty() {
        let read = |name| fs::read(setting(name));
        let tls = TlsOptions::new()
            .ca_certificate(Certificate::from_pem(read("CA")?))
            .identity(Identity::from_pem(read("CERT")?, read("KEY")?));
        options = options.with_tls(tls);
    }
    let endpoints = setting("ENDPOINTS");
    call(Client::connect(
        Vec::from_iter(endpoints.split(',')),
        Some(options),
    ))
    .await
}

async fn watch(mut client: Client) -> Result<Infallible> {
    let data = key("data/");
    let entry = |kv: &KeyValue| {
        let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
        (text(&kv.key()[data.len()..]), text(kv.value()))
    };
    let all = GetOptions::new().with_prefix();
    let list = repeat("retry", "watch", async || {
        call(client.get(&*data, Some(all.clone()))).await
    })
    .await;
    let mut view: BTreeMap<_, _> = list.kvs().iter().map(entry).collect();
    let start = list.header().ok_or("no header")?.revision() + 1;
    let options = WatchOptions::new().with_prefix().with_start_revision(start);
    let mut stream = call(client.watch(&*data, Some(options))).await?;
    loop {
        let pairs: String = view
            .iter()
            .map(|(name, value)| format!(" {name}={value}"))
            .collect();
        println!("view watch{pairs}");
        let response = stream.message().await?.ok_or("the stream has ended")?;
        if response.canceled() {
            let (reason, compacted) = (response.cancel_reason(), response.compact_revision());
            return Err(format!("cancelled: {reason} (compact revision {compacted})").into());
        }
        for event in response.events() {
            let (name, value) = entry(event.kv().ok_or("no key")?);
            match event.event_type() {
                EventType::Put => view.insert(name, value),
                EventType::Delete => view.remove(&name),
            };
        }
    }
}

async fn grant(client: &mut Client) -> Result<i64> {
    Ok(call(client.lease_grant(ttl().as_secs().try_into()?, None))
        .await?
        .id())
}

/// Renews the lease, which the library leaves to the application.  Returns why it is gone.
async fn keep_alive(mut client: Client, part: &str, lease: i64) -> &'static str {
    let mut renewed = Instant::now();
    repeat("retry", part, async || {
        if renewed.elapsed() > ttl() {
            return Ok("the lease was not renewed in time");
        }
        let (mut keeper, mut responses) =
            match timeout(CALL_TIMEOUT, client.lease_keep_alive(lease)).await? {
                Err(etcd_client::Error::LeaseKeepAliveError(_)) => return Ok("the lease is gone"),
                opened => opened?,
            };
        loop {
            renewed = Instant::now();
            sleep(RENEWAL_INTERVAL).await;
            keeper.keep_alive().await?;
            if call(responses.message())
                .await?
                .ok_or("the stream has ended")?
                .ttl()
                <= 0
            {
                return Ok("the lease is gone");
            }
        }
    })
    .await
}

async fn keep_lease(mut client: Client) -> Result<Infallible> {
    let lease = repeat("retry", "lease", async || {
        let lease = grant(&mut client).await?;
        call(client.put(
            key("lease"),
            "alive",
            Some(PutOptions::new().with_lease(lease)),
        ))
        .await?;
        Ok(lease)
    })
    .await;
    Err(keep_alive(client, "lease", lease).await.into())
}

enum Held {
    Lock(Vec<u8>),
    Leader(LeaderKey),
}

async fn lock(client: &mut Client, part: &str, lease: i64) -> Result<Held> {
    Ok(if part == "lock" {
        let locked = client
            .lock(key(part), Some(LockOptions::new().with_lease(lease)))
            .await?;
        Held::Lock(locked.key().to_vec())
    } else {
        let mut elected = client.campaign(key(part), "candidate", lease).await?;
        Held::Leader(elected.take_leader().ok_or("no leader key")?)
    })
}

async fn unlock(client: &mut Client, held: &Held) -> Result<()> {
    match held {
        Held::Lock(key) => call(client.unlock(key.clone())).await.map(drop),
        Held::Leader(key) => {
            call(client.resign(Some(ResignOptions::new().with_leader(key.clone()))))
                .await
                .map(drop)
        }
    }
}

/// Waits for the lock.  Also returns the task that renews its lease.
async fn acquire(mut client: Client, part: &'static str) -> (Held, JoinHandle<&'static str>) {
    repeat("error", part, async || {
        let lease = repeat("retry", part, async || grant(&mut client).await).await;
        let mut gone = spawn_local(keep_alive(client.clone(), part, lease));
        tokio::select! {
            held = repeat("error", part, async || lock(&mut client, part, lease).await) => Ok((held, gone)),
            reason = &mut gone => Err(reason?.into()),
        }
    })
    .await
}

async fn contend(mut client: Client, part: &'static str) {
    let (held, gone) = acquire(client.clone(), part).await;
    println!("held {part}");
    let waiter = acquire(client.clone(), part);
    spawn_local(async move {
        waiter.await;
        println!("passed {part}");
    });
    tokio::select! {
        Ok(reason) = gone => report("lost", part, reason),
        _ = RELEASED.wait() => repeat("retry", part, async || unlock(&mut client, &held).await).await,
    }
}

async fn put(mut client: Client, name: String, value: String) {
    match call(client.put(key(&name), value, Some(PutOptions::new().with_prev_key()))).await {
        Ok(_) => println!("done {name}"),
        Err(error) => report("failed", &name, error),
    }
}

async fn run() -> Result<()> {
    let client = repeat("retry", "login", connect).await;
    let (watching, leasing) = (client.clone(), client.clone());
    spawn_local(repeat("error", "watch", move || watch(watching.clone())));
    spawn_local(repeat("error", "lease", move || {
        keep_lease(leasing.clone())
    }));
    spawn_local(contend(client.clone(), "lock"));
    spawn_local(contend(client.clone(), "election"));
    let mut commands = BufReader::new(stdin()).lines();
    while let Some(line) = commands.next_line().await? {
        match Vec::from_iter(line.split(' '))[..] {
            ["put", name, value] => {
                drop(spawn_local(put(client.clone(), name.into(), value.into())))
            }
            ["release"] => RELEASED.set(())?,
            _ => return Err(format!("unknown command: {line}").into()),
        }
    }
    Ok(())
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    LocalSet::new().run_until(run()).await
}
