// Runs oidc-provider over TLS, with its login form for development. Arguments: its module, its URL, the clients as JSON.

import { readFileSync } from 'node:fs';
import { createServer } from 'node:https';

const [module, issuer, clients] = process.argv.slice(2);
const { default: Provider } = await import(module);

const provider = new Provider(issuer, {
  clients: JSON.parse(clients),
  pkce: { required: () => true },
  claims: { email: ['email', 'email_verified'], groups: ['groups'] },
  conformIdTokenClaims: false,
  findAccount: (_, name) => ({
    accountId: name,
    claims: () => ({ sub: name, email: `${name}@example.com`, email_verified: true, groups: ['dev', 'staff'] }),
  }),
});

// Its pages would load a font from the internet.
provider.use(async (context, next) => {
  await next();
  if (typeof context.body === 'string') context.body = context.body.replace(/@import url\(.*?\);/g, '');
});

const { hostname, port } = new URL(issuer);
const identity = { cert: readFileSync('server.crt'), key: readFileSync('server.key') };
createServer(identity, provider.callback()).listen(port, hostname, () => console.log('listening'));
