/** Tests how processes handle termination signals. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { pathToFileURL } from 'node:url';
import { resolve } from 'node:path';
import { expect, it } from 'vitest';
import { builtPackage } from '../support/clients/built-package.ts';

it('shuts down cleanly when one stop request arrives as two signals', async () => {
  await builtPackage();
  const serve = pathToFileURL(resolve(import.meta.dirname, '../../dist/cli/process/serve.js')).href;
  const child = spawn(
    process.execPath,
    [
      '--input-type=module',
      '-e',
      `import { serve } from ${JSON.stringify(serve)};
       const keep = setInterval(() => {}, 1_000);
       const close = () => new Promise((done) => setTimeout(done, 50));
       const logger = { log: (level, message) => console.log(message) };
       await serve('compute-node', logger, {}, async () => ({ ready: { ready: true, kind: 'compute-node', url: '' }, close }));`,
    ],
    { stdio: ['ignore', 'pipe', 'inherit'] },
  );
  let output = '';
  child.stdout.on('data', (text) => {
    output += text;
    if (!output.endsWith('ready\n')) return;
    child.kill('SIGTERM');
    child.kill('SIGHUP');
  });
  const [code] = await once(child, 'close');
  expect(code).toBe(0);
  expect(output).toContain('stopped');
});
