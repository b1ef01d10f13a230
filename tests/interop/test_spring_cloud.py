"""A Spring application on Nacos, one on Eureka and a program with the SDK call each other."""

import quorate
from consul_support import Backend
from jvms import java, spring
from migration_support import EVERYTHING, PASSWORD, Nacos, cluster, secure
from servers import TIMEOUT, fetch, until


def test_all_three_call_each_other_and_a_configuration_is_refreshed_through_the_loss_of_each_member(servers):
    members = cluster(servers, 3)
    secure(members[0], app=(EVERYTHING, "*"))
    Nacos(members[0].nacos, "app").publish("orders.yaml", "limit: 0")
    nacos = {
        "spring.cloud.nacos.server-addr": ",".join(member.nacos for member in members),
        "spring.cloud.nacos.username": "app",
        "spring.cloud.nacos.password": PASSWORD,
        "spring.cloud.nacos.discovery.ip": "127.0.0.1",
        "spring.config.import": "nacos:orders.yaml",
    }
    eureka = {
        "eureka.client.service-url.defaultZone": ",".join(
            f"http://app:{PASSWORD}@{one.eureka}/eureka" for one in members
        ),
        "eureka.client.registry-fetch-interval-seconds": 1,
        "eureka.instance.lease-renewal-interval-in-seconds": 1,
        "eureka.instance.prefer-ip-address": "true",
        "eureka.instance.ip-address": "127.0.0.1",
    }
    addresses, programs = {}, {}
    for name, jars, settings in ("orders", "nacos-spring", nacos), ("billing", "eureka-spring", eureka):
        addresses[name] = servers.address()
        settings |= {"spring.application.name": name, "spring.cloud.loadbalancer.cache.enabled": "false"}
        programs[name] = spring(servers, name, java(jars, "shop.Shop"), addresses[name], settings)
    client = servers.enter_context(quorate.Client([one.client for one in members], user="app", password=PASSWORD))

    def responds(name, path, text):
        check = lambda: fetch(f"http://{addresses[name]}/{path}") == (200, text)  # noqa: E731
        programs[name].until(f"{name} returns {text}", check, 4 * TIMEOUT)

    def call_each_other(service):
        client.register(service, f"127.0.0.1:{Backend(servers, service).port}")
        for name in addresses:
            for other in service, *addresses:
                responds(name, f"call/{other}", other)
            until(f"the SDK has {name}", lambda name=name: client.discover(name).instances)
            with client.pick(name) as pick:
                assert fetch(f"http://{pick.address}/") == (200, name)

    call_each_other("stock")
    responds("orders", "property/limit", "0")
    for number, lost in enumerate(members, start=1):
        lost.kill()
        api, content = Nacos(members[number % 3].nacos, "app"), {"dataId": "orders.yaml", "content": f"limit: {number}"}
        until(
            "it is published", lambda api=api, content=content: api.http("POST", "v1/cs/configs", **content)[0] == 200
        )
        responds("orders", "property/limit", str(number))
        call_each_other(f"stock{number}")
        lost.start().wait()
    for name, program in programs.items():
        program.stop()
        until(f"{name} has left", lambda name=name: not client.discover(name).instances)
