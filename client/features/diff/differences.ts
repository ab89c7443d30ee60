/** A client for the diff, merge, undo and restore-rows routes of the admin API. */

import type { DiffEventJson } from '../../../compute-node/features/diff/json.ts';
import type { MergeJson, RestoreJson } from '../../../compute-node/features/diff/server/routes.ts';
import type { BodyOf, LineOf } from '../../../compute-node/server/admin/api.ts';
import { AdminClient } from '../../remote/admin.ts';
import type { Target } from '../../remote/target.ts';
import { endedBefore } from '../../remote/unreachable.ts';

/** The timeout is long because the compute node may read a lot of data before it responds. */
const RESPONSE_TIMEOUT_MS = 600_000;

/** The two sides of a diff. Each is VOLUME or VOLUME@WHEN. */
export type Compared = Pick<BodyOf<'POST /-/diff'>, 'from' | 'to' | 'table'>;

export type SummaryEvent = LineOf<'POST /-/diff'>;

interface Changeset {
  readonly bytes: Buffer;
  readonly rows: number;
}

export class DifferencesClient {
  readonly #admin: AdminClient;

  constructor(target: Target) {
    this.#admin = new AdminClient(target);
  }

  diff(compared: Compared): AsyncGenerator<DiffEventJson> {
    // Only a request with `rowsPerTable` gets other lines.
    return this.#lines(compared) as AsyncGenerator<DiffEventJson>;
  }

  /** Returns a diff in which the rows of each table are only counted. */
  async summary(compared: Compared): Promise<readonly SummaryEvent[]> {
    return Array.fromAsync(this.#lines({ ...compared, rowsPerTable: 0 }));
  }

  async *#lines(body: BodyOf<'POST /-/diff'>): AsyncGenerator<SummaryEvent> {
    for await (const event of this.#admin.lines('POST /-/diff', { body })) {
      yield event;
      if (event.kind === 'end') return;
    }
    throw endedBefore('the diff was complete', 'UNAVAILABLE', 'Run the command again.');
  }

  async changeset(compared: Compared): Promise<Changeset> {
    const { bytes, headers } = await this.#admin.bytes('POST /-/diff', {
      body: { ...compared, format: 'changeset' },
    });
    return { bytes, rows: Number(headers['tidemark-rows'] ?? 0) };
  }

  merge(body: BodyOf<'POST /-/merge'>): Promise<MergeJson> {
    return this.#admin.call('POST /-/merge', { body }, RESPONSE_TIMEOUT_MS);
  }

  undo(body: BodyOf<'POST /-/undo'>): Promise<MergeJson> {
    return this.#admin.call('POST /-/undo', { body }, RESPONSE_TIMEOUT_MS);
  }

  restoreRows(body: BodyOf<'POST /-/restore-rows'>): Promise<RestoreJson> {
    return this.#admin.call('POST /-/restore-rows', { body }, RESPONSE_TIMEOUT_MS);
  }
}
