// An OpenID provider with one client for each signature algorithm. It logs in whoever `login_hint` names.
// usage: node provider.mjs PORT   (run from the folder that holds node_modules)
import { generateKeyPairSync } from 'node:crypto';
import { createServer } from 'node:http';
import { pathToFileURL } from 'node:url';
const { Provider } = await import(pathToFileURL('node_modules/oidc-provider/lib/index.js'));

const port = Number(process.argv[2]);
const types = { RS256: ['rsa', { modulusLength: 2048 }], ES256: ['ec', { namedCurve: 'P-256' }], EdDSA: ['ed25519'] };
const client = (alg) => ({
  client_id: alg,
  id_token_signed_response_alg: alg,
  redirect_uris: ['http://localhost/ui/'],
  ...(alg === 'RS256' ? { client_secret: 'a secret: with+%signs' } : { token_endpoint_auth_method: 'none' }),
});
const otherGroups = Array.from({ length: 299 }, (_, n) => `a-group-of-another-system-${n}`);
const provider = new Provider(`http://127.0.0.1:${port}`, {
  clients: Object.keys(types).map(client),
  jwks: { keys: Object.values(types).map((type) => generateKeyPairSync(...type).privateKey.export({ format: 'jwk' })) },
  claims: { openid: ['sub'], profile: ['groups'], email: ['email'] },
  conformIdTokenClaims: false,
  features: { devInteractions: { enabled: false } },
  findAccount: (_, id) => ({
    accountId: id,
    claims: () => ({ sub: id, email: `${id}@shop.example`, groups: [...otherGroups, `traces-${id}`] }),
  }),
});

const serve = provider.callback();
createServer(async (request, response) => {
  if (!request.url.startsWith('/interaction/')) return serve(request, response);
  const { params } = await provider.interactionDetails(request, response);
  const login = { accountId: params.login_hint };
  const grant = new provider.Grant({ ...login, clientId: params.client_id });
  grant.addOIDCScope(params.scope);
  await provider.interactionFinished(request, response, { login, consent: { grantId: await grant.save() } });
}).listen(port, '127.0.0.1');
