"""Compares an installation with the model: all the time in the background, and completely when it has healed."""

import collections
import contextlib
import functools
import itertools
import random
import threading
import time

import apis
from apis import CLIENT, CONSUL, Failed, expect, request, retry, status_of
from model import HOME, OTHER, SERVICES, Violation, require


class Judge:
    def __init__(self, world):
        self.world, self.model, self.counts = world, world.model, collections.Counter()
        #: The applications whose locks must last, and the first failure in the background.
        self.holders, self.failure = set(), None
        #: Whoever holds this stops the background's writes.
        self.writing, self.numbers = threading.RLock(), itertools.count()
        for check, pause in (self.sample_view, 0.3), (self.sample_view, 0.3), (self.sample_key, 2), (self.watch, 1):
            threading.Thread(target=self.repeat, args=(check, pause), daemon=True).start()

    def repeat(self, check, pause):
        while True:
            time.sleep(pause)
            try:
                check()
                self.counts[check.__name__] += 1
            except Failed:
                pass
            except Exception as failure:
                # The plan raises it only after its current step.
                print(time.strftime("%H:%M:%S"), check.__name__, "found", failure, flush=True)
                self.failure = self.failure or failure
                return

    def hold(self, seconds=0):
        """Lets a fault last, and raises what the background has found."""
        end = time.monotonic() + seconds
        while not self.failure and time.monotonic() < end:
            time.sleep(0.1)
        if self.failure:
            raise self.failure

    def views(self):
        nodes = [*self.world.servers(), *self.world.apps]
        return [(node, api, service) for node in nodes for api in node.readers for service in SERVICES]

    def read(self, node, api, service):
        bounds, was_new = self.model.bounds, node in self.model.redeployed
        seen = node.readers[api](node, service)
        if bounds is self.model.bounds and not was_new and node not in self.model.redeployed:
            self.model.check_view(node.cluster.name, service, seen, f"{api} at {node.name}")
        return seen

    def sample_view(self):
        self.read(*random.choice(self.views()))

    def sample_key(self):
        writer, reader = random.choices([*self.world.home.members, *self.world.edges], k=2)
        api = random.choice(list(self.model.keys))
        with self.writing:
            with contextlib.suppress(Failed):
                self.write_key(writer, api)
            self.read_key(reader, api)

    def write_key(self, node, api):
        with self.writing:
            value = str(next(self.numbers))
            self.model.keys[api].begin(value)
            apis.put_key(node, api, value)
            self.model.keys[api].observe(value, node.name)

    def read_key(self, node, api):
        with self.writing:
            self.model.keys[api].observe(apis.get_key(node, api), f"{api} at {node.name}")

    def watch(self):
        for node in filter(None, self.world.processes()):
            process = node.process
            if process.poll() is not None and node.is_up and process is node.process:
                raise Violation("process ended", f"{node.name} with {process.returncode}: {node.output()[-400:]}")
        for app in self.world.apps:
            with app.mutex:
                require(app.call("holds") or app not in self.holders, "lock lost", app.name)
                for subject in self.model.versions:
                    if (app.name, subject) in self.model.highest:
                        self.version(app, subject)

    def version(self, app, subject):
        with app.mutex:
            self.model.check_rising((app.name, subject), number := app.call(subject))
        return number

    def eventually(self, checks, seconds=apis.HEALING_SECONDS):
        """Each check is a rule, a function and its arguments. They share the time."""
        end = time.monotonic() + seconds

        def attempt(check, arguments):
            self.hold()
            check(*arguments)

        for rule, check, *arguments in checks:
            retry(rule, functools.partial(attempt, check, arguments), max(5, round(end - time.monotonic())))

    def discovery(self, seconds=apis.HEALING_SECONDS):
        """Every working node shows the model's instances. This needs no quorum."""
        self.eventually([("view differs", self.same_view, *view) for view in self.views() if view[0].works], seconds)

    def agree(self):
        """Every working node shows all of the model, and takes writes."""
        self.discovery()
        nodes = [node for node in self.world.servers() if node.works and node.cluster is self.world.home]
        apps = [app for app in self.world.apps if app.works]
        checks = [("no read", self.read_key, node, api) for node in nodes for api in self.model.keys]
        checks += [("no write", self.write_key, node, "etcd") for node in nodes]
        checks += [("targets differ", self.same_targets, node) for node in nodes]
        checks += [("rights differ", self.same_rights, node) for node in nodes if self.world.home.credentials]
        checks += [(f"{what} differs", self.same_version, app, what) for app in apps for what in self.model.versions]
        checks += [("agent's list differs", self.same_agent, app.edge) for app in apps if app.edge]
        self.eventually([*checks, *(("no lock", self.lock, app) for app in apps)])

    def settle(self):
        """No fault is left."""
        self.model.unreachable = set()
        self.agree()
        self.model.settled()

    def same_view(self, node, api, service):
        seen, view = self.read(node, api, service), (node.cluster.name, service)
        why = f"{api} at {node.name} has {sorted(seen)} in {service}, not {sorted(self.model.callable(*view))}"
        expect(self.model.agrees(*view, seen), why)

    def same_targets(self, node):
        for service in SERVICES:
            seen = apis.read_prometheus(node, service)
            known = self.model.local(HOME, service) | self.model.local(OTHER, service)
            expect(self.model.local(HOME, service) - self.model.doubtful() <= seen <= known, f"{node.name} has {seen}")

    def same_version(self, app, subject):
        if expected := self.model.versions[subject]:
            expect(self.version(app, subject) == expected, f"{app.name} lacks version {expected}")

    def same_rights(self, node):
        read = functools.partial(status_of, node, CLIENT, "GET", certificate=False)
        login = request(node, CLIENT, "POST", "/v1/login", {"user": "guest", "password": "password"}, certificate=False)
        for token in None, login["token"]:
            require(read("/v1/services/cart", token=token) != 200, "read without the right", node.name)
        status = read("/v1/services/shop", token=login["token"])
        expect(status == (200 if self.model.guest_may_read else 403), f"{node.name} gives the guest {status}")

    def same_agent(self, edge):
        listed = request(edge, CONSUL, "GET", "/v1/agent/services", source=edge.host).values()
        seen = {(one["Service"], one["Address"] or edge.host, one["Port"]) for one in listed}
        own = [one for one in self.world.providers if one.api.startswith("consul") and one.host == edge.host]
        own = [one for one in own if one.address in self.model.local(HOME, one.service)]
        expect(seen == {(one.service, one.host, one.port) for one in own}, f"{edge.name} has {seen}")

    def lock(self, app):
        if app not in self.holders:
            app.call("unlock")
            expect(token := app.call("lock", app.name), f"the former lock of {app.name} is still held")
            self.model.check_rising("fencing token", token, strictly=True)
            self.holders.add(app)
        rival = self.world.apps[0]
        require(app is rival or not rival.call("lock", app.name), "two holders", app.name)

    def new_token(self, endpoints):
        """Takes a lock from the command line, so that no application has to release its own."""
        line = ["lock", "token", *self.world.home.client_flags(endpoints), "--", "printenv", "QUORATE_LOCK_TOKEN"]
        token = retry("no lock", lambda: self.world.home.offline(*line))
        self.model.check_rising("fencing token", int(token), strictly=True)

    def healthy(self):
        """`doctor` finds no error, and no alert fires on links, backups or expiry."""

        def is_quiet(cluster):
            alerts = cluster.command("alerts")
            expect(not any(word in alerts for word in ("Link", "Backup", "Expir", "Edge")), alerts)

        for cluster in filter(None, (self.world.home, self.world.other)):
            cluster.command("doctor")
            self.eventually([("false alert", is_quiet, cluster)])
