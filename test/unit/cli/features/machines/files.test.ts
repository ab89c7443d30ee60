/** The texts and files of a machine: invitations, settings and certificates. */
import { X509Certificate } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { afterAll, afterEach, describe, expect, it, vi } from 'vitest';
import {
  FORMAT,
  type MachineFile,
  readMachine,
  writeMachine,
} from '../../../../../cli/features/machines/directory.ts';
import { FailedAttempts } from '../../../../../cli/features/machines/agent/failed-attempts.ts';
import {
  formatInvitation,
  newSecret,
  parseInvitation,
} from '../../../../../cli/features/machines/invitation.ts';
import { writeKeyFiles } from '../../../../../cli/features/machines/agent/key-files.ts';
import { keyPathsOf } from '../../../../../cli/features/machines/key-paths.ts';
import { newAuthority, newKeySet } from '../../../../../cli/features/machines/key-sets.ts';
import { ownClusterTarget } from '../../../../../cli/features/machines/own-target.ts';
import { parseHost } from '../../../../../cli/features/machines/ports.ts';
import {
  nodeEnvironment,
  readSettings,
  settingsPath,
  writeSettings,
} from '../../../../../cli/features/machines/settings-file.ts';
import { parsePlace } from '../../../../../client/remote/target.ts';

const DAY_MS = 86_400_000;
const directory = mkdtempSync(join(tmpdir(), 'tidemark-machine-'));
afterAll(() => rmSync(directory, { recursive: true }));
afterEach(() => vi.restoreAllMocks());

const authority = newAuthority();
const place = { name: 'az1', zone: 'az1', host: '10.0.1.1', port: 8080, generation: 1 };
const FILE: MachineFile = {
  format: FORMAT,
  id: 'own',
  authority,
  invitations: [],
  cluster: {
    id: 'cluster',
    name: 'shop',
    roster: [{ id: 'own', authority: authority.cert, ...place, invitation: null, stage: 'added' }],
    keySets: [newKeySet(1, 'used')],
    kits: [],
  },
};

describe('an invitation', () => {
  const invitation = {
    inviter: { host: 'fd00::1', port: 8080 },
    pin: `sha256:${'ab'.repeat(32)}`,
    secret: newSecret(),
  };
  const text = formatInvitation(invitation);

  it('survives line breaks and a byte order mark', () => {
    expect(parseInvitation(`\ufeff${text.slice(0, 50)}\r\n  ${text.slice(50)}\n`)).toEqual(invitation);
  });

  it('is refused with any one character changed or missing', () => {
    for (let at = 0; at < text.length; at += 1)
      for (const put of ['', text[at] === 'A' ? 'B' : 'A'])
        expect(() => parseInvitation(text.slice(0, at) + put + text.slice(at + 1))).toThrow('mistyped');
  });
});

it.for([
  ['10.0.1.1', '10.0.1.1'],
  ['DB-1.example.com', 'db-1.example.com'],
  ['[fd00:0::1]', 'fd00::1'],
  ...['10.1', '0.0.0.0', '::', 'https://a', 'a:80', 'a/b', 'a@b', 'a b', ''].map((text) => [text, null]),
] as [string, string | null][])('reads the address "%s" as %s', ([text, host]) => {
  if (host === null) expect(() => parseHost(text)).toThrow('is not an address');
  else expect(parseHost(text)).toBe(host);
});

describe('settings', () => {
  it('keep any text, or refuse it', async () => {
    const text = fc.string({ unit: fc.constantFrom(...'a #=$\\n\'"`\né'), minLength: 1 });
    await fc.assert(
      fc.asyncProperty(text, async (value) => {
        const settings = { TIDEMARK_ENCRYPTION_KEY_COMMAND: value, TIDEMARK_LABEL: `it's "x"` };
        try {
          await writeSettings(directory, settings);
        } catch (error) {
          return void expect(String(error)).toContain('kinds of quotes');
        }
        expect(readSettings(directory)).toEqual(settings);
      }),
    );
  });

  it('are read as editors save them, and name a mistake', () => {
    const read = (bytes: string | Buffer) => {
      writeFileSync(settingsPath(directory), bytes);
      return readSettings(directory);
    };
    const text = '\ufeffTIDEMARK_LABEL=a\r\nexport TIDEMARK_BACKUP_DAYS = "7" # a week\r\n';
    for (const bytes of [text, Buffer.from(text, 'utf16le')])
      expect(read(bytes)).toEqual({ TIDEMARK_LABEL: 'a', TIDEMARK_BACKUP_DAYS: '7' });
    expect(() => read('TIDEMARK_BACKUP_DAY=7')).toThrow('TIDEMARK_BACKUP_DAYS is');
    expect(() => read('TIDEMARK_INSECURE=yes')).toThrow('decides itself');
    read('');
  });

  it("keep a client's token in the shell from the nodes", () => {
    const shell = {
      TIDEMARK_AUTH_TOKEN: 'reader',
      TIDEMARK_ALLOW_PLAIN: 'all',
      TIDEMARK_LABEL: 'old',
      PATH: '/bin',
    };
    expect(nodeEnvironment(shell, { TIDEMARK_LABEL: 'new' })).toEqual({
      TIDEMARK_LABEL: 'new',
      PATH: '/bin',
    });
  });
});

it('renews certificates in the last third of their year, and also after they have expired', async () => {
  const { member, https } = keyPathsOf(directory);
  const startMs = Date.now();
  const daysLeftAfter = async (days: number): Promise<number[]> => {
    vi.spyOn(Date, 'now').mockReturnValue(startMs + days * DAY_MS);
    await writeKeyFiles(directory, FILE, {});
    const expiries = [member, https].map(({ cert }) => new X509Certificate(readFileSync(cert)).validToDate);
    return expiries.map((date) => Math.round((date.getTime() - Date.now()) / DAY_MS));
  };
  expect(await daysLeftAfter(0)).toEqual([365, 365]);
  expect(await daysLeftAfter(200)).toEqual([165, 165]);
  expect(await daysLeftAfter(250)).toEqual([365, 365]);
  expect(await daysLeftAfter(2_000)).toEqual([365, 365]);
});

it("sends the machine's token only to its own cluster", async () => {
  await writeMachine(directory, FILE);
  await writeKeyFiles(directory, FILE, {});
  const targetAt = (url?: string) => ownClusterTarget({ env: { TIDEMARK_DATA: directory } }, url, null);
  const own = targetAt()!;
  expect(own.authToken).toBe(readFileSync(keyPathsOf(directory).adminToken, 'utf8'));
  expect(targetAt('10.0.1.1:8080/dev')?.authToken).toBe(own.authToken);
  expect(parsePlace('https://10.0.1.1:8080/dev', own).authToken).toBe(own.authToken);
  for (const url of [
    'http://10.0.1.1:8080',
    'https://10.0.1.2:8080',
    'https://10.0.1.1:8080,https://other',
  ]) {
    expect(targetAt(url)).toBeNull();
    expect(parsePlace(url, own).authToken).toBeNull();
  }
});

it('keeps a command on an image of the disk away from production', async () => {
  await writeMachine(directory, { ...FILE, ip: '192.0.2.1' });
  await writeKeyFiles(directory, FILE, {});
  const context = { env: { TIDEMARK_DATA: directory } };
  for (const url of [undefined, '10.0.1.1:8080'])
    expect(() => ownClusterTarget(context, url, null)).toThrow('is the disk of 192.0.2.1');
  expect(ownClusterTarget(context, '10.0.1.1:8080', 'given')?.authToken).toBe('given');
});

it('does not quote a damaged machine.json, and refuses a later format', () => {
  writeFileSync(join(directory, 'machine.json'), '{"key": PRIVATE');
  expect(() => readMachine(directory)).toThrow(/machine\.json is damaged$/);
  writeFileSync(join(directory, 'machine.json'), '{"format": 2}');
  expect(() => readMachine(directory)).toThrow('a later release');
});

it('blocks an address after ten bad invitations, for the rest of the minute', () => {
  const attempts = new FailedAttempts();
  let allowed = 0;
  for (; !attempts.isBlocked('a', allowed); allowed += 1) attempts.note('a');
  expect([allowed, attempts.isBlocked('b', 20), attempts.isBlocked('a', 60_000)]).toEqual([10, false, false]);
});
