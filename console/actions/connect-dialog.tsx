/** Shows the URL of the current volume and snippets that connect to it. The token is never shown. */
import { useState } from 'preact/hooks';
import { root, tokenHeaders } from '../api/request.ts';
import { Copyable, quoted } from '../design/command.tsx';
import { Button } from '../design/controls.tsx';
import { Dialog } from '../design/dialog.tsx';
import { closeAction } from '../state/actions.ts';
import { place, source } from '../state/place.ts';
import { volumeDomain } from '../state/volume-domain.ts';
import { urlInDomain } from '../../src/access/volume-domain.ts';
import { useStore } from '../state/store.ts';

const SNIPPETS = {
  JavaScript: (url, needsToken) =>
    [
      "import { createClient } from '@libsql/client';",
      '',
      'const db = createClient({',
      `  url: ${JSON.stringify(url)},`,
      ...(needsToken ? ['  authToken: process.env.TIDEMARK_AUTH_TOKEN,'] : []),
      '});',
      "console.log((await db.execute('SELECT 1 AS one')).rows);",
    ].join('\n'),
  curl: (url, needsToken) =>
    [
      `curl ${quoted(url)}`,
      ...(needsToken ? ['-H "Authorization: Bearer $TIDEMARK_AUTH_TOKEN"'] : []),
      `-d '{"statements": ["SELECT 1 AS one"]}'`,
    ].join(' \\\n  '),
  Shell: (url) => `tidemark sql ${quoted(url)}`,
} satisfies Record<string, (url: string, needsToken: boolean) => string>;

type Client = keyof typeof SNIPPETS;

export function ConnectDialog() {
  const [client, setClient] = useState<Client>('JavaScript');
  const domain = useStore(volumeDomain);
  const here = place.value;
  const url = urlInDomain(domain, source(here)) ?? `${location.origin}${root()}${encodeURI(source(here))}/`;
  const needsToken = 'authorization' in tokenHeaders();
  return (
    <Dialog title={`Connect to ${here.volume}`} onClose={closeAction}>
      <p class="soft">
        libSQL clients connect to this URL.
        {url.endsWith('/') && ' Keep the slash at the end.'}
        {here.pointInTime !== null && ' The URL names a point in time, so it is read-only.'}
      </p>
      <Copyable text={url} what="the URL" />
      <div class="row">
        {(Object.keys(SNIPPETS) as Client[]).map((name) => (
          <Button key={name} aria-pressed={name === client} onClick={() => setClient(name)}>
            {name}
          </Button>
        ))}
      </div>
      <div class="snippet">
        <Copyable text={SNIPPETS[client](url, needsToken)} what="the snippet" />
      </div>
      {client === 'JavaScript' && (
        <p class="soft">
          Install the client with <code>npm install @libsql/client</code>.
        </p>
      )}
      {needsToken && (
        <p class="soft">
          Set <code>TIDEMARK_AUTH_TOKEN</code> to your token.
        </p>
      )}
    </Dialog>
  );
}
