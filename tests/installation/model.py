"""What an installation must show, from docs/guarantees.md. It has no I/O, and shares no code with the product."""

from dataclasses import dataclass, field

SERVICES = ("shop", "cart")
#: Faults and procedures happen in HOME. OTHER is linked with it in both directions.
HOME, OTHER = "eu", "us"


class Violation(Exception):
    """`rule` names the broken guarantee. Shrinking keeps a plan that breaks the same rule."""

    def __init__(self, rule, detail):
        super().__init__(f"{rule}: {detail}")
        self.rule = rule


def require(holds, rule, detail):
    if not holds:
        raise Violation(rule, detail)


@dataclass(frozen=True, order=True)
class Instance:
    region: str
    service: str
    host: str
    port: int
    zone: str
    api: str

    @property
    def address(self):
        return f"{self.host}:{self.port}"


@dataclass
class Register:
    """A key with one writer, of distinct values. A write that has failed may take effect at any later time, once."""

    value: str | None = None
    pending: set = field(default_factory=set)

    def begin(self, value):
        self.pending.add(value)

    def observe(self, value, where):
        """The value that a read has returned, or that an acknowledged write has stored."""
        require(value == self.value or value in self.pending, "linearizable", f"{where} has {value} after {self.value}")
        self.pending.discard(value)
        self.value = value


class Model:
    def __init__(self):
        self.instances, self.overrides = set(), set()
        self.drained, self.link_is_cut, self.guest_may_read = False, False, False
        self.versions, self.highest = {"policy": 0, "document": 0}, {}
        self.keys = {"etcd": Register(), "consul": Register()}
        #: Hosts whose programs reach no member, so that their instances and locks may end.
        self.unreachable = set()
        self.settled()

    def local(self, region, service):
        """An override means the instances of its own region, also where those are exported."""
        return {
            one.address
            for one in self.instances
            if (one.region, one.service) == (region, service)
            and not (region == HOME and self.overrides & {("zone", one.zone), ("host", one.host)})
        }

    def callable(self, region, service):
        """The addresses that take a region's calls, once every change has arrived."""
        local, remote = self.local(region, service), self.local(OTHER if region == HOME else HOME, service)
        return (remote or local) if region == HOME and self.drained and not self.link_is_cut else (local or remote)

    def settled(self):
        """Every node agrees. From now on, a view has all that stays callable, and nothing that was removed before."""
        views = [(region, service) for region in (HOME, OTHER) for service in SERVICES]
        self.bounds = {view: (self.callable(*view), self.callable(*view)) for view in views}
        #: A node may learn that an override has ended before it learns that an instance below it has gone.
        self.settled_instances = set(self.instances)
        #: Applications with a new client, whose first views may be incomplete.
        self.redeployed = set()

    def changing(self):
        """Widens the bounds for a change that is on its way. Changes may reach a node in any order."""
        for (region, service), (least, most) in self.bounds.items():
            kept = self.callable(region, service) & self.local(region, service)
            known = {one.address for one in self.instances | self.settled_instances if one.service == service}
            self.bounds[region, service] = (least & (kept - self.doubtful()), most | known)

    def doubtful(self):
        return {one.address for one in self.instances if one.host in self.unreachable}

    def check_view(self, region, service, seen, where):
        least, most = self.bounds[region, service]
        require(least <= seen, "live instance missing", f"{where} lacks {least - seen} of {service}, and has {seen}")
        require(seen <= most, "unknown instance listed", f"{where} has {seen - most} in {service}")

    def agrees(self, region, service, seen):
        expected = self.callable(region, service)
        if expected and expected <= self.doubtful():
            return seen <= expected | self.local(OTHER, service)
        return expected - self.doubtful() <= seen <= expected

    def check_rising(self, subject, number, strictly=False):
        """For fencing tokens, and the policies and documents of one client."""
        before = self.highest.get(subject, 0)
        require(number >= before + strictly, "went back", f"{subject} is {number} after {before}")
        self.highest[subject] = number
