/** Runs the bulk operations on a release of Tidemark, in a cluster like that of `tidemark up`. */
import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { newKeyText } from '../../src/adapters/encryption/master-keys.ts';
import { WsConnection } from '../drivers/ws.ts';
import type { ClusterOptions, SuiteContext } from '../suite.ts';
import { type ExecuteResponse, readRows } from '../ways/ws.ts';
import type { Cost, CostMeter } from './cost-meter.ts';
import { type Contents, expectFile, type Source, type Statement } from './data-set.ts';
import { refillLastNode } from './refill.ts';
import type { Refill, Side } from './side.ts';
import { LIKE_UP, StoredVolume, VOLUME } from './stored-volume.ts';

const SAVED = 'saved';

export function clusterFor({ set }: Source, env: ClusterOptions['env'] = {}): ClusterOptions {
  const key: ClusterOptions['env'] = set.isEncrypted ? { TIDEMARK_ENCRYPTION_KEY: newKeyText() } : {};
  return { ...LIKE_UP, env: { ...LIKE_UP.env, ...key, ...env } };
}

export class TidemarkSide implements Side {
  readonly name: string;
  readonly meter: CostMeter;
  readonly #context: SuiteContext;
  readonly #volume: StoredVolume;
  readonly #source: Source;

  constructor(context: SuiteContext, volume: StoredVolume, source: Source) {
    this.name = volume.name;
    this.meter = volume.meter;
    this.#context = context;
    this.#volume = volume;
    this.#source = source;
  }

  import(): Promise<Cost> {
    return this.meter.measure(() => this.#volume.import(this.#source.path));
  }

  /** One new cluster makes the backup and another restores it, as after a disaster. */
  async restore(expected: Contents): Promise<Cost> {
    const [context, source] = [this.#context, this.#source];
    const store = mkdtempSync(join(context.scratch, 'backup-'));
    const env = { TIDEMARK_BACKUP: store, TIDEMARK_BACKUP_VOLUMES: SAVED, TIDEMARK_BACKUP_VERIFY_MS: '0' };
    const options = { ...clusterFor(source, env), release: this.#volume.release };
    context.say('  Making the backup, which is not measured…');
    await StoredVolume.with(context, options, async ({ admin }) => {
      await admin.importFile(SAVED, source.path);
      await admin.backUp(SAVED);
    });
    const cost = await StoredVolume.with(context, options, async (volume) => {
      await volume.meter.settle(1);
      const restored = await volume.meter.measure(() => volume.admin.restore(SAVED, VOLUME));
      await this.#expectExport(volume, expected);
      return restored;
    });
    rmSync(store, { recursive: true });
    return cost;
  }

  restart(): Promise<void> {
    return this.#volume.restart();
  }

  refill(): Promise<Refill> {
    return refillLastNode(this.#volume);
  }

  emptyCaches(): Promise<void> {
    return this.#volume.emptyCaches();
  }

  async run(statements: readonly Statement[]): Promise<readonly string[]> {
    const connection = await WsConnection.open(this.#volume.target);
    const results: string[] = [];
    try {
      for (const { sql, blob } of statements) {
        const args = blob === undefined ? [] : [{ type: 'blob', base64: blob.toString('base64') }];
        const request = JSON.stringify({ type: 'execute', stream_id: 1, stmt: { sql, args } });
        const { response } = JSON.parse(await connection.request(request)) as { response: ExecuteResponse };
        results.push(readRows(response).join());
      }
      return results;
    } finally {
      connection.close();
    }
  }

  measureWrite(work: () => Promise<unknown>): Promise<Cost> {
    return this.meter.measure(work);
  }

  /** After the restart, every page comes from the storage nodes' disks. */
  async verify(expected: Contents): Promise<void> {
    await this.restart();
    await this.#expectExport(this.#volume, expected);
  }

  async #expectExport({ admin }: StoredVolume, expected: Contents): Promise<void> {
    // The sides are verified at the same time.
    const path = join(mkdtempSync(join(this.#context.scratch, 'export-')), 'export.sqlite');
    await admin.exportFile(VOLUME, path);
    await expectFile(path, this.#source.set, expected);
    rmSync(path);
  }
}
