// The scenario of tests/frontends/nacos_scenario.py, for Nacos's Node.js clients.
const { NacosConfigClient } = require('nacos-config');
const { NacosNamingClient } = require('nacos-naming');

async function main(servers, username, password) {
  const logger = { debug() {}, info() {}, warn: console.error, error: console.error };
  const naming = new NacosNamingClient({ serverList: servers.split(','), username, password, logger });
  await naming.ready();
  await naming.registerInstance('shop', { ip: '127.0.0.1', port: 7 });
  naming.subscribe('stock', (all) => {
    const ports = all.filter((one) => one.healthy).map((one) => one.port);
    console.log(`stock=${ports.sort().join(',')}`);
  });
  const configs = new NacosConfigClient({ serverAddr: servers.split(','), username, password });
  configs.on('error', console.error);
  configs.subscribe({ dataId: 'shop.properties', group: 'DEFAULT_GROUP' }, (content) => {
    console.log(`config=${content}`);
  });
  await configs.publishSingle('note', 'G1', 'größe 100%');
}

main(...process.argv.slice(2));
