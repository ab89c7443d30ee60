/** A client for the diff, merge and restore-rows routes of the admin API. */
import type { ToldMerge, ToldRestore } from '../../compute-node/server/admin/diff.ts';
import type { ToldDiffEvent } from '../../compute-node/diff/json.ts';
import type { ConflictPolicy } from '../../compute-node/engine/api.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import { AdminClient } from './admin.ts';
import type { Target } from './target.ts';

/** The timeout is long because the compute node may read a lot of data before it responds. */
const ANSWER_TIMEOUT_MS = 600_000;

/** The two sides of a diff. Each is VOLUME or VOLUME@WHEN. */
export interface Compared {
  readonly from: string;
  readonly to: string;
  readonly table?: string;
}

export interface Changeset {
  readonly bytes: Buffer;
  readonly rows: number;
  /** The number of changes that a changeset cannot represent. */
  readonly leftOut: number;
  readonly schemaChanges: number;
}

export class DifferencesClient {
  readonly #admin: AdminClient;

  constructor(target: Target) {
    this.#admin = new AdminClient(target);
  }

  async *diff(compared: Compared): AsyncGenerator<ToldDiffEvent> {
    for await (const line of this.#admin.lines('/-/diff', compared)) {
      const event = line as unknown as ToldDiffEvent;
      yield event;
      if (event.kind === 'end') return;
    }
    throw new TidemarkError(
      'UNAVAILABLE',
      'the response from the compute node ended before the diff was complete',
      {
        nextStep: 'Run the command again.',
      },
    );
  }

  async changeset(compared: Compared): Promise<Changeset> {
    const { bytes, headers } = await this.#admin.bytes('/-/diff', { ...compared, format: 'changeset' });
    const number = (name: string): number => Number(headers[name] ?? 0);
    return {
      bytes,
      rows: number('tidemark-rows'),
      leftOut: number('tidemark-left-out'),
      schemaChanges: number('tidemark-schema-changes'),
    };
  }

  async merge(request: {
    readonly from: string;
    readonly into: string;
    /** The merge base. It defaults to the point where the two volumes diverged. */
    readonly base?: string;
    readonly policy: ConflictPolicy;
    readonly dryRun: boolean;
  }): Promise<ToldMerge> {
    return (await this.#post('/-/merge', request)) as ToldMerge;
  }

  async restoreRows(request: {
    readonly from: string;
    readonly select: string;
    readonly overwrite: boolean;
    readonly dryRun: boolean;
  }): Promise<ToldRestore> {
    return (await this.#post('/-/restore-rows', request)) as ToldRestore;
  }

  #post(path: string, body: object): Promise<unknown> {
    return this.#admin.json('POST', path, JSON.stringify(body), ANSWER_TIMEOUT_MS);
  }
}
