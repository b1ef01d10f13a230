"""The scenario of nacos_scenario.py, for Nacos's Python client. It runs in an environment of its own."""

import asyncio
import sys

from v2 import nacos
from v2.nacos.utils.net_util import NetUtils

# The address that the client reports. It would fail on a machine that has only loopback.
NetUtils.get_local_ip = lambda: "127.0.0.1"


async def main(servers, user, password):
    builder = nacos.ClientConfigBuilder().server_address(servers).username(user).password(password)
    settings = builder.build()
    naming = await nacos.NacosNamingService.create_naming_service(settings)
    configs = await nacos.NacosConfigService.create_config_service(settings)

    async def on_instances(instances):
        print("stock=" + ",".join(sorted(str(one.port) for one in instances if one.healthy)), flush=True)

    async def on_content(_tenant, _group, _data_id, content):
        print(f"config={content}", flush=True)

    await naming.register_instance(nacos.RegisterInstanceParam(service_name="shop", ip="127.0.0.1", port=7))
    await naming.subscribe(nacos.SubscribeServiceParam(service_name="stock", subscribe_callback=on_instances))
    content = await configs.get_config(nacos.ConfigParam(data_id="shop.properties", group="DEFAULT_GROUP"))
    await on_content(None, None, None, content)
    await configs.add_listener("shop.properties", "DEFAULT_GROUP", on_content)
    await configs.publish_config(nacos.ConfigParam(data_id="note", group="G1", content="größe 100%"))
    await asyncio.Event().wait()


asyncio.run(main(*sys.argv[1:]))
