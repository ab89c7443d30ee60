/** The package's functions refuse an option that they do not know, before they do anything. */
import { createClient } from '@libsql/client';
import { expect, it, onTestFinished } from 'vitest';
import { InProcessClient } from '../../../client/client.ts';
import { VolumeLevel } from '../../../client/level/volume-level.ts';
import { concurrentTransaction, migrate, open, retryOnConflict } from '../../../client/open.ts';
import type { TidemarkError } from '../../../src/base/errors.ts';
import { CLIENT_FEATURES } from '../../../client/features/list.ts';

/** `open()` would refuse this pair too, so a missing check starts no storage node. */
const NOWHERE = { nodes: [], directory: 'nowhere' };
const client = () =>
  new InProcessClient({
    settings: { volume: 'main', intMode: 'number', concurrency: 1, level: 'strong' },
    features: CLIENT_FEATURES,
    node: new Promise(() => {}),
    reopen: null,
  });

it.each<[string, (options: never) => unknown, object]>([
  ['TIDEMARK_ENCRYPTION_KEY_FILE', open, { ...NOWHERE, encryptionKey: 'secret' }],
  ['open() has no option "url"', open, { ...NOWHERE, url: 'file:app.db' }],
  ['Did you mean "volume"?', open, { ...NOWHERE, volumes: 'shop' }],
  ['Did you mean "days"?', open, { ...NOWHERE, backup: { url: 'backups', day: 365 } }],
  ['Did you mean "clusterCa"?', open, { ...NOWHERE, tls: { clusterCA: 'ca.pem' } }],
  ['open() takes an object', open, 'shop' as never],
  ['Did you mean "dryRun"?', migrate, { folder: 'nowhere', dry_run: true }],
  ['Did you mean "foreignKeys"?', (options) => client().createVolume('a', options), { foreignKey: false }],
  ['Did you mean "consistency"?', (options) => client().volume('a', options), { consistancy: 'strong' }],
  ['Did you mean "table"?', (options) => client().changes(options).next(), { tables: ['a'] }],
  ['Did you mean "maxAttempts"?', (options) => retryOnConflict(async () => {}, options), { maxAttempt: 1 }],
  [
    'Did you mean "lockAfter"?',
    (options) => concurrentTransaction(client(), async () => {}, options),
    { lockafter: 1 },
  ],
])('says: %s', async (message, call, options) => {
  const error = (await (async () => call(options as never))().catch((thrown) => thrown)) as TidemarkError;
  expect(error).toMatchObject({ code: 'BAD_REQUEST' });
  expect(`${error.message} ${error.nextStep}`).toContain(message);
});

it('lets tidemark/level neither clear nor write with a misspelled option', async () => {
  const local = createClient({ url: ':memory:' });
  onTestFinished(() => local.close());
  expect(() => new VolumeLevel(local, 't', { valueEncodng: 'json' } as never)).toThrow('"valueEncodng"');
  const db = new VolumeLevel(local, 't');
  await db.put('a', 'kept', { sync: true } as never);
  for (const options of [{ prefix: 'b' }, { start: 'b' }, { gtee: 'b' }])
    for (const level of [db, db.sublevel('other')])
      await expect(level.clear(options as never)).rejects.toThrow('has no option');
  await expect(db.clear({ above: 'b' } as never)).rejects.toThrow('has no option');
  const typo = { valueencoding: 'json' } as never;
  await expect(db.put('a', 'b', typo)).rejects.toThrow('has no option');
  await expect(db.batch([{ type: 'del', key: 'a' }], typo)).rejects.toThrow('has no option');
  await db.sublevel('other').clear();
  expect(await db.get('a')).toBe('kept');
});
