// Uses each of jetcd's clients against the endpoints in its arguments, and prints the name of each part that passes.

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.concurrent.TimeUnit.SECONDS;

import io.etcd.jetcd.*;
import io.etcd.jetcd.auth.Permission;
import io.etcd.jetcd.op.*;
import io.etcd.jetcd.options.*;
import io.etcd.jetcd.support.Observers;
import java.io.ByteArrayOutputStream;
import java.util.List;
import java.util.concurrent.*;

public class Scenario {
    static final int TIMEOUT = 60;

    public static void main(String[] endpoints) {
        try (Client client = Client.builder().endpoints(endpoints).build()) {
            keys(client.getKVClient());
            watches(client);
            leases(client);
            locks(client);
            elections(client);
            maintenance(client, endpoints[0]);
            auth(client.getAuthClient(), endpoints);
        } catch (Throwable failure) {
            failure.printStackTrace();
            System.exit(1);
        }
        System.exit(0);
    }

    static void keys(KV kv) throws Exception {
        long first = await(kv.put(bytes("k/a"), bytes("1"))).getHeader().getRevision();
        await(kv.put(bytes("k/b"), bytes("2")));
        var page = await(kv.get(bytes("k/"), GetOption.builder().isPrefix(true).withLimit(1).build()));
        equal(List.of(2L, true, 1), List.of(page.getCount(), page.isMore(), page.getKvs().size()));
        var unchanged = new Cmp(bytes("k/a"), Cmp.Op.EQUAL, CmpTarget.modRevision(first));
        for (boolean succeeds : List.of(true, false)) {
            var put = Op.put(bytes("k/a"), bytes("3"), PutOption.DEFAULT);
            equal(succeeds, await(kv.txn().If(unchanged).Then(put).commit()).isSucceeded());
        }
        var old = GetOption.builder().withRevision(first).build();
        equal(bytes("1"), await(kv.get(bytes("k/a"), old)).getKvs().get(0).getValue());
        await(kv.compact(first + 2));
        fails("has been compacted", kv.get(bytes("k/a"), old));
        equal(2L, await(kv.delete(bytes("k/"), DeleteOption.builder().isPrefix(true).build())).getDeleted());
        System.out.println("keys");
    }

    static void watches(Client client) throws Exception {
        long first = await(client.getKVClient().put(bytes("w"), bytes("1"))).getHeader().getRevision();
        var events = new LinkedBlockingQueue<String>();
        var listener = Watch.listener(response -> response.getEvents().forEach(event ->
                events.add(event.getEventType() + " " + event.getKeyValue().getValue().toString(UTF_8))));
        var option = WatchOption.builder().withRevision(first).build();
        try (var watcher = client.getWatchClient().watch(bytes("w"), option, listener)) {
            equal("PUT 1", events.poll(TIMEOUT, SECONDS));
            await(client.getKVClient().delete(bytes("w")));
            equal("DELETE ", events.poll(TIMEOUT, SECONDS));
        }
        System.out.println("watches");
    }

    static void leases(Client client) throws Exception {
        Lease leases = client.getLeaseClient();
        long id = lease(client);
        await(client.getKVClient().put(bytes("l"), bytes("1"), PutOption.builder().withLeaseId(id).build()));
        var renewed = new CompletableFuture<Long>();
        try (var renewing = leases.keepAlive(id, Observers.observer(response -> renewed.complete(response.getTTL())))) {
            equal(600L, await(renewed));
        }
        var withKeys = LeaseOption.builder().withAttachedKeys().build();
        equal(List.of(bytes("l")), await(leases.timeToLive(id, withKeys)).getKeys());
        await(leases.revoke(id));
        equal(0L, await(client.getKVClient().get(bytes("l"))).getCount());
        fails("lease not found", leases.revoke(id));
        System.out.println("leases");
    }

    static void locks(Client client) throws Exception {
        Lock locks = client.getLockClient();
        var held = await(locks.lock(bytes("lock"), lease(client)));
        var waiting = locks.lock(bytes("lock"), lease(client));
        var queue = GetOption.builder().isPrefix(true).build();
        while (await(client.getKVClient().get(bytes("lock/"), queue)).getCount() < 2) {
            Thread.sleep(20);
        }
        equal(false, waiting.isDone());
        await(locks.unlock(held.getKey()));
        await(locks.unlock(await(waiting).getKey()));
        System.out.println("locks");
    }

    static void elections(Client client) throws Exception {
        Election elections = client.getElectionClient();
        var leader = await(elections.campaign(bytes("e"), lease(client), bytes("first"))).getLeader();
        var second = elections.campaign(bytes("e"), lease(client), bytes("second"));
        await(elections.proclaim(leader, bytes("still first")));
        equal(bytes("still first"), await(elections.leader(bytes("e"))).getKv().getValue());
        await(elections.resign(leader));
        await(second);
        equal(bytes("second"), await(elections.leader(bytes("e"))).getKv().getValue());
        System.out.println("elections");
    }

    static void maintenance(Client client, String endpoint) throws Exception {
        Maintenance maintenance = client.getMaintenanceClient();
        var members = await(client.getClusterClient().listMember()).getMembers();
        long leader = await(maintenance.statusMember(endpoint)).getLeader();
        equal(3, members.size());
        equal(true, members.stream().anyMatch(member -> member.getId() == leader));
        equal(List.of(), await(maintenance.listAlarms()).getAlarms());
        await(maintenance.defragmentMember(endpoint));
        equal(true, await(maintenance.snapshot(new ByteArrayOutputStream())) > 0);
        System.out.println("maintenance");
    }

    static void auth(Auth auth, String[] endpoints) throws Exception {
        for (String name : List.of("root", "app")) {
            await(auth.userAdd(bytes(name), bytes("password")));
            await(auth.roleAdd(bytes(name)));
            await(auth.userGrantRole(bytes(name), bytes(name)));
        }
        await(auth.roleGrantPermission(bytes("app"), bytes("app/"), bytes("app0"), Permission.Type.READWRITE));
        await(auth.authEnable());
        var builder = Client.builder().endpoints(endpoints).user(bytes("app")).password(bytes("password"));
        try (Client client = builder.build()) {
            await(client.getKVClient().put(bytes("app/a"), bytes("1")));
            fails("permission denied", client.getKVClient().put(bytes("other"), bytes("1")));
        }
        System.out.println("auth");
    }

    static long lease(Client client) throws Exception {
        return await(client.getLeaseClient().grant(600)).getID();
    }

    static ByteSequence bytes(String text) {
        return ByteSequence.from(text, UTF_8);
    }

    static <T> T await(Future<T> future) throws Exception {
        return future.get(TIMEOUT, SECONDS);
    }

    static void equal(Object expected, Object found) {
        if (!expected.equals(found)) {
            throw new AssertionError("expected " + expected + ", found " + found);
        }
    }

    static void fails(String text, Future<?> future) throws Exception {
        try {
            throw new AssertionError("expected '" + text + "', found " + await(future));
        } catch (ExecutionException failure) {
            if (!failure.getMessage().contains(text)) {
                throw failure;
            }
        }
    }
}
