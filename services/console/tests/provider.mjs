// An OpenID Connect provider that requires PKCE. Its own login form takes any name.
// Usage: node provider.mjs PORT CLIENT_SECRET REDIRECT_URI

const { default: Provider } = await import(`${process.env.KEPT}/node_modules/oidc-provider/lib/index.js`);

const [port, secret, redirect] = process.argv.slice(2);
// More than one cookie holds.
const manyGroups = [...Array.from({ length: 200 }, () => crypto.randomUUID()), "finance"];
const provider = new Provider(`http://localhost:${port}`, {
  clients: [
    {
      client_id: "console",
      client_secret: secret,
      redirect_uris: [redirect],
      grant_types: ["authorization_code", "refresh_token"],
    },
  ],
  issueRefreshToken: (_context, _client, code) => code.accountId.endsWith("renewed"),
  rotateRefreshToken: true,
  // As the standard says, only the UserInfo endpoint has the claims of the scope `profile`.
  claims: { profile: ["preferred_username", "groups"] },
  findAccount: (_context, sub) => ({
    accountId: sub,
    claims: () => ({ sub, preferred_username: sub.toLowerCase(), groups: sub === "OLGA" ? manyGroups : undefined }),
  }),
  pkce: { required: () => true },
  ttl: { IdToken: (_context, token) => (token.available.sub.startsWith("brief") ? 5 : 3600) },
});
provider.listen(Number(port), "127.0.0.1");
