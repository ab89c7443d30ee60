/** A client for the admin routes that reset clones and make masked copies. */
import type { MaskProgress } from '../../../compute-node/features/previews/masked-copies.ts';
import type { BodyOf } from '../../../compute-node/server/admin/api.ts';
import type { Preview } from '../../../compute-node/timelines/api.ts';
import { AdminClient } from '../../remote/admin.ts';
import type { Target } from '../../remote/target.ts';
import { CHANGE_TIMEOUT_MS } from '../../remote/timelines.ts';
import { endedBefore } from '../../remote/unreachable.ts';

export class PreviewsClient {
  readonly #admin: AdminClient;

  constructor(target: Target) {
    this.#admin = new AdminClient(target);
  }

  /** Returns true if the volume exists and has no expiry. */
  async isPermanent(name: string): Promise<boolean> {
    const { volumes } = await this.#admin.call('GET /-/tree', {
      query: { pattern: name, limit: 1, sizes: false },
    });
    return volumes.some((volume) => volume.name === name && volume.expiresAtMicros === undefined);
  }

  /** Creates a clone or resets it. */
  reset(body: Omit<BodyOf<'POST /-/clones'>, 'reset'>): Promise<Preview> {
    return this.#admin.call('POST /-/clones', { body: { ...body, reset: true } }, CHANGE_TIMEOUT_MS);
  }

  async mask(
    body: BodyOf<'POST /-/masked-clones'>,
    onProgress: (progress: MaskProgress) => void,
  ): Promise<Preview> {
    for await (const line of this.#admin.lines('POST /-/masked-clones', { body })) {
      if (line.kind === 'progress') onProgress(line);
      else {
        const { kind: _, ...preview } = line;
        return preview;
      }
    }
    throw endedBefore('the copy was complete', 'OUTCOME_UNKNOWN', 'Run the command again with --reset.');
  }
}
