/**
 * Sends the writer core's requests other than appends: installing a manifest and committing its next version.
 * Every response or failure returns to the core as an event.
 */
import type { Logger } from '../../../../src/adapters/logger.ts';
import { assertNever } from '../../../../src/base/assert.ts';
import { isTidemarkError } from '../../../../src/base/errors.ts';
import type { Timers } from '../../../../src/env/env.ts';
import type { Epoch } from '../../../../src/log/epoch.ts';
import type { StorageLinks } from '../../../cluster/io/storage-links.ts';
import type { ManifestProposal } from '../writer-manifests.ts';
import type { WriterEffect, WriterEvent } from '../writer-types.ts';
import { commitManifest } from './manifest-commit.ts';

/** A node that has promised a lease to another epoch may delay its acknowledgement for one lease term. */
const INSTALL_TIMEOUT_MS = 5_000;

interface WriterCallsOptions {
  /** The volume's name, for log messages. */
  readonly name: string;
  readonly epoch: Epoch;
  readonly links: StorageLinks;
  readonly timers: Timers;
  readonly logger: Logger;
  readonly onEvent: (event: WriterEvent) => void;
}

export class WriterCalls {
  readonly #options: WriterCallsOptions;

  constructor(options: WriterCallsOptions) {
    this.#options = options;
  }

  install({ node, version, request }: Extract<WriterEffect, { kind: 'install' }>): void {
    const { links, timers, onEvent } = this.#options;
    const { pg } = request;
    const client = links.clients.get(node);
    if (client === undefined) {
      // This process does not know the node yet.
      timers.soon(() => onEvent({ kind: 'install-failed', node, pg, version }));
      return;
    }
    client.call('install', request, { timeoutMs: INSTALL_TIMEOUT_MS }).then(
      (reply) => onEvent({ kind: 'install-reply', node, pg, version, reply }),
      (error: unknown) => {
        if (!isTidemarkError(error)) throw error;
        onEvent({ kind: 'install-failed', node, pg, version });
      },
    );
  }

  async commitManifest(proposal: ManifestProposal): Promise<void> {
    const { name, epoch, links, logger, onEvent } = this.#options;
    const { clients, clusterId } = links;
    const { version } = proposal;
    const outcome = await commitManifest({ clients, clusterId, epoch, proposal });
    switch (outcome.kind) {
      case 'committed':
        onEvent({ kind: 'manifest-committed', version });
        return;
      case 'refused':
        onEvent({ kind: 'manifest-refused', promised: outcome.promised });
        return;
      case 'failed':
        logger.log('warn', 'too few storage nodes accepted the new manifest; retrying', { name, version });
        onEvent({ kind: 'manifest-failed', version });
        return;
      default:
        assertNever(outcome, 'manifest outcome');
    }
  }
}
