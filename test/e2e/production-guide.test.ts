/** Follows the page on production as typed, with a host for each address, a real S3 server and the installed package. */
import { once } from 'node:events';
import { readFileSync, statSync, writeFileSync } from 'node:fs';
import { type AddressInfo, connect, createServer } from 'node:net';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import { expect, it, onTestFinished } from 'vitest';
import { Networks } from '../chaos/places/networks.ts';
import { INVITATION } from '../support/features/machines/command.ts';
import type { Hosts } from '../support/features/machines/hosts.ts';
import { hasS3Server, S3_ENVIRONMENT, startS3Server } from '../support/network/s3-server.ts';
import { BLOCK, normalized, patternOf } from '../support/processes/guide.ts';
import { hostsAt } from '../support/processes/machines.ts';

const read = (path: string): string => readFileSync(join(import.meta.dirname, '../..', path), 'utf8');
const PAGE = read('docs/operation/production.md');
const APPLICATION = '10.0.9.9';
/** What the reader copies from one command's output into another command. */
const COPIED = { INVITATION, PIN: /sha256:\w+/, TOKEN: /^eyJ\S+/ };

const missing = (await Networks.missing()) ?? (hasS3Server ? null : 'there is no S3 server');

const READ = `
  import { createClient } from '@libsql/client';
  const db = createClient({ url: 'http://127.0.0.1:8080/main/', authToken: process.env.DATABASE_TOKEN });
  await db.execute('SELECT count(*) FROM visit');`;

it('has at most 1,200 words, and the commands of the README', () => {
  expect(PAGE.trim().split(/\s+/).length).toBeLessThanOrEqual(1_200);
  const commands = read('README.md').match(/^sudo tidemark .*?(?= {2,}#|$)/gm) ?? [];
  expect(commands).toHaveLength(3);
  for (const command of commands) expect(PAGE).toContain(`$ ${command}\n`);
});

it('leads from three empty machines to a replacement and a restart', { timeout: 900_000 }, async ({
  skip,
}) => {
  skip(missing !== null && !process.env.CI, `NO SEPARATE HOSTS ON THIS MACHINE: ${missing}`);
  const hosts = await hostsAt([...new Set(PAGE.match(/10\.0\.\d\.\d/g))]);
  // Only the first command gets the bucket's credentials.
  let environment: Record<string, string> = await bucketFor(hosts);

  const copied: Record<string, string> = {};
  const filled = (text: string): string =>
    text.replace(/\b(?:INVITATION|PIN|TOKEN)\b/g, (word) => copied[word] ?? word);
  // As the page says, a write fails until the proxy has noticed. A read is repeated instead, so its answer shows that moment.
  const switchOff = async (host: string): Promise<void> => {
    await hosts.switchOff(host);
    writeFileSync(join(hosts.folder, APPLICATION, 'read.mjs'), READ);
    await hosts.run(APPLICATION, filled('DATABASE_TOKEN=TOKEN node read.mjs'));
  };
  const commands: string[] = [];
  for (const [, introduction = '', language, text = ''] of PAGE.matchAll(BLOCK)) {
    const [, off] = /Switch off the machine ([\d.]+\d)/.exec(introduction) ?? [];
    if (off !== undefined) await switchOff(off);
    const [, host = APPLICATION] = /on ([\d.]+):$/i.exec(introduction) ?? [];
    if (language === 'js')
      writeFileSync(join(hosts.folder, APPLICATION, /`(\S+)`:$/.exec(introduction)![1]!), text);
    if (language === 'sh') await hosts.start(host, `exec ${filled(text)}`).prints(/127\.0\.0\.1:8080/);
    for (const step of language === 'console' ? text.split(/^\$ /m).slice(1) : []) {
      const [command = '', ...shown] = step.split('\n');
      const run = async (): Promise<string> => {
        const output = await hosts.run(host, filled(command), environment);
        for (const [word, pattern] of Object.entries(COPIED))
          copied[word] = pattern.exec(`${output}\n`)?.[0] ?? copied[word] ?? word;
        return normalized(output);
      };
      const output = await run();
      const pattern = patternOf(filled(shown.join('\n')));
      if (command.endsWith('status')) await expect.poll(run, { interval: 2_000 }).toMatch(pattern);
      else expect(output, command).toMatch(pattern);
      environment = {};
      commands.push(`$ ${command}`);
    }
  }
  expect(commands).toEqual(PAGE.match(/^\$ .*/gm));

  // The proxy has learned of the replacement, without which a second failure would end the application.
  await switchOff('10.0.2.1');
  expect(await hosts.run(APPLICATION, filled('DATABASE_TOKEN=TOKEN node visit.mjs'))).toBe(
    '[ { visits: 3 } ]',
  );
  const last = join(hosts.folder, '10.0.4.1');
  expect(statSync(join(last, 'lib/tidemark/nodes')).uid).not.toBe(0);
  expect(readFileSync(join(last, 'lib/journal.log'), 'utf8')).not.toMatch(INVITATION);
  await hosts.run('10.0.4.1', 'tidemark restore s3://shop-backups/prod main --file copy.sqlite');
  const asOther = hosts.start(
    '10.0.4.1',
    'setpriv --reuid 65534 --regid 65534 --clear-groups tidemark status',
  );
  await asOther.prints(/Run the command with sudo/);
});

/** Starts an S3 server, and relays it to the hosts' network. Returns the variables that open it. */
async function bucketFor(hosts: Hosts): Promise<Record<string, string>> {
  const s3 = await startS3Server('shop-backups');
  const relay = createServer((socket) => pipeline(socket, connect(s3.port, '127.0.0.1'), socket, () => {}));
  onTestFinished(() => s3.stop().then(() => void relay.close()));
  await once(relay.listen(0, hosts.networks.ownAddress), 'listening');
  const { address, port } = relay.address() as AddressInfo;
  const { AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY } = S3_ENVIRONMENT;
  return { AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_ENDPOINT_URL: `http://${address}:${port}` };
}
