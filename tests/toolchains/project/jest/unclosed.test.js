const { Client } = require('quorate');

test('a client stays open', async () => {
  await new Client().lock('held', { ttlMs: '1h' });
});
