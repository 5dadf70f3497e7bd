// jetcd as an actor of the matrix (matrix/README).
//
// test/clients/java/Actor.java
import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.common.base.Throwables;
import com.google.common.util.concurrent.Uninterruptibles;
import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.KeyValue;
import io.etcd.jetcd.Watch;
import io.etcd.jetcd.common.exception.ErrorCode;
import io.etcd.jetcd.common.exception.EtcdException;
import io.etcd.jetcd.lease.LeaseKeepAliveResponse;
import io.etcd.jetcd.options.GetOption;
import io.etcd.jetcd.options.PutOption;
import io.etcd.jetcd.options.WatchOption;
import io.etcd.jetcd.support.Observers;
import io.etcd.jetcd.watch.WatchEvent;
import io.etcd.jetcd.watch.WatchResponse;

final long CALL_SECONDS = 10;
final Duration PAUSE = Duration.ofSeconds(1);
final String PREFIX = setting("PREFIX");
final CompletableFuture<Void> released = new CompletableFuture<>();
Client client;

/** A lease that the library keeps alive, and the reason why it has stopped. */
record Session(long lease, CompletableFuture<String> gone) {}

/** Waits for a lock, and returns the call that releases it. */
interface Locker {
  Supplier<CompletableFuture<?>> lock(ByteSequence name, long lease) throws Exception;
}

record Holder(Session session, Supplier<CompletableFuture<?>> unlock) {}

String setting(String name) {
  return System.getenv("MATRIX_" + name);
}

ByteSequence bytes(String text) {
  return ByteSequence.from(text, UTF_8);
}

void say(String... words) {
  IO.println(String.join(" ", words).replaceAll("\\s+", " "));
}

String describe(Throwable error) {
  return Throwables.getRootCause(error).toString();
}

void pause() {
  Uninterruptibles.sleepUninterruptibly(PAUSE);
}

<T> T call(CompletableFuture<T> response) throws Exception {
  return response.get(CALL_SECONDS, TimeUnit.SECONDS);
}

<T> T retry(String part, Callable<T> step) {
  for (;; pause()) {
    try {
      return step.call();
    } catch (Exception error) {
      say("retry", part, describe(error));
    }
  }
}

Client connect() throws Exception {
  var builder = Client.builder().endpoints(setting("ENDPOINTS").split(","));
  if (!setting("USER").isEmpty()) {
    builder.user(bytes(setting("USER"))).password(bytes(setting("PASSWORD")));
  }
  if (!setting("CA").isEmpty()) {
    builder.sslContext(tls -> {
      tls.trustManager(new File(setting("CA")));
      tls.keyManager(new File(setting("CERT")), new File(setting("KEY")));
    });
  }
  return builder.build();
}

void show(Map<String, ByteSequence> view) {
  say("view watch", String.join(" ", view.entrySet().stream().map(Object::toString).toList()));
}

void watch() {
  var data = bytes(PREFIX + "data/");
  var all = GetOption.builder().isPrefix(true).build();
  var list = retry("watch", () -> call(client.getKVClient().get(data, all)));
  var view = new TreeMap<String, ByteSequence>();
  Function<KeyValue, String> name = kv -> kv.getKey().substring(data.size()).toString();
  list.getKvs().forEach(kv -> view.put(name.apply(kv), kv.getValue()));
  show(view);
  Consumer<WatchResponse> apply = response -> {
    for (var event : response.getEvents()) {
      var kv = event.getKeyValue();
      if (event.getEventType() == WatchEvent.EventType.DELETE) {
        view.remove(name.apply(kv));
      } else {
        view.put(name.apply(kv), kv.getValue());
      }
    }
    show(view);
  };
  // After an error, the library either resumes the watch or completes it.
  var ended = new CompletableFuture<Void>();
  var listener =
      Watch.listener(apply, e -> say("error watch", describe(e)), () -> ended.complete(null));
  var options =
      WatchOption.builder().isPrefix(true).withRevision(list.getHeader().getRevision() + 1);
  try (var _ = client.getWatchClient().watch(data, options.build(), listener)) {
    ended.join();
  }
}

long grant() throws Exception {
  return call(client.getLeaseClient().grant(Long.parseLong(setting("TTL")))).getID();
}

Session keepAlive(String part, long lease) {
  var gone = new CompletableFuture<String>();
  var observer = Observers.<LeaseKeepAliveResponse>builder();
  observer.onCompleted(() -> gone.complete("the lease has expired"));
  observer.onError(error -> {
    if (error instanceof EtcdException e && e.getErrorCode() == ErrorCode.NOT_FOUND) {
      gone.complete(describe(error));
    } else {
      say("error", part, describe(error)); // the library opens a new stream
    }
  });
  client.getLeaseClient().keepAlive(lease, observer.build());
  return new Session(lease, gone);
}

void keepLease() {
  Callable<Long> attach = () -> {
    long lease = grant();
    var options = PutOption.builder().withLeaseId(lease).build();
    call(client.getKVClient().put(bytes(PREFIX + "lease"), bytes("alive"), options));
    return lease;
  };
  for (;; pause()) {
    say("error lease", keepAlive("lease", retry("lease", attach)).gone().join());
  }
}

Supplier<CompletableFuture<?>> lock(ByteSequence name, long lease) throws Exception {
  var key = client.getLockClient().lock(name, lease).get().getKey();
  return () -> client.getLockClient().unlock(key);
}

Supplier<CompletableFuture<?>> elect(ByteSequence name, long lease) throws Exception {
  var leader =
      client.getElectionClient().campaign(name, lease, bytes("candidate")).get().getLeader();
  return () -> client.getElectionClient().resign(leader);
}

Holder acquire(String part, Locker locker) {
  for (Session session = null;; pause()) {
    if (session == null || session.gone().isDone()) {
      session = keepAlive(part, retry(part, this::grant));
    }
    try {
      return new Holder(session, locker.lock(bytes(PREFIX + part), session.lease()));
    } catch (Exception error) {
      say("error", part, describe(error));
    }
  }
}

void contend(String part, Locker locker) {
  var holder = acquire(part, locker);
  say("held", part);
  Thread.startVirtualThread(() -> {
    acquire(part, locker);
    say("passed", part);
  });
  if (CompletableFuture.anyOf(holder.session().gone(), released).join() instanceof String reason) {
    say("lost", part, reason);
  } else {
    retry(part, () -> call(holder.unlock().get()));
  }
}

void put(String key, String value) {
  try {
    var options = PutOption.builder().withPrevKV().build();
    call(client.getKVClient().put(bytes(PREFIX + key), bytes(value), options));
    say("done", key);
  } catch (Exception error) {
    say("failed", key, describe(error));
  }
}

void main() throws Exception {
  client = connect();
  Thread.startVirtualThread(() -> {
    for (;; pause()) {
      watch();
      say("error watch the watch has ended");
    }
  });
  Thread.startVirtualThread(this::keepLease);
  Thread.startVirtualThread(() -> contend("lock", this::lock));
  Thread.startVirtualThread(() -> contend("election", this::elect));
  for (String line; (line = IO.readln()) != null;) {
    var words = line.split(" ");
    switch (words[0]) {
      case "put" -> Thread.startVirtualThread(() -> put(words[1], words[2]));
      case "release" -> released.complete(null);
    }
  }
  System.exit(0); // the library's threads would keep it running
}
