/**
 * Imports a database into an open volume. The pages bypass SQLite, which holds the writer lock on the empty
 * database in the meantime. Only one import runs at a time.
 */
import { isTidemarkError, TidemarkError } from '../../src/base/errors.ts';
import type { Lsn } from '../../src/log/lsn.ts';
import type { VolumeLog } from '../log/volume-log.ts';
import type { ImportSource, TransferProgress } from './api.ts';
import { submitPages, type PresentHeader } from './import-database.ts';
import type { MtrIntake } from './mtr-intake.ts';
import { brokenError, outcomeUnknown } from './outcome.ts';
import type { FromWorker, ToWorker } from './worker-messages.ts';

/** How long an import waits for earlier MTRs to be submitted. */
const DRAIN_TIMEOUT_MS = 30_000;

interface Import {
  readonly onReady: (present: PresentHeader) => void;
  readonly onRefused: (error: TidemarkError) => void;
  onEnded: () => void;
}

interface ImportingEngine {
  readonly volume: VolumeLog;
  readonly intake: MtrIntake;
  send(message: ToWorker): void;
  hasEnded(): boolean;
  /** Ends the engine after a fatal error. */
  end(reason: TidemarkError): void;
}

export class VolumeImport {
  readonly #engine: ImportingEngine;
  #inFlight: Import | null = null;

  constructor(engine: ImportingEngine) {
    this.#engine = engine;
  }

  get isInFlight(): boolean {
    return this.#inFlight !== null;
  }

  async run(
    source: ImportSource,
    onProgress: (progress: TransferProgress) => void,
  ): Promise<{ readonly pages: number; readonly lsn: Lsn }> {
    const { volume, intake } = this.#engine;
    if (this.#inFlight !== null) {
      throw new TidemarkError('OVERLOADED', `an import into volume '${volume.name}' is in progress`, {
        nextStep: 'Wait for it to finish.',
      });
    }
    try {
      const present = await this.#begin();
      try {
        await intake.drain(DRAIN_TIMEOUT_MS);
        const lsn = await submitPages(volume, source, present, onProgress);
        await volume.whenDurable(lsn).catch((error: unknown) => {
          throw outcomeUnknown(error);
        });
        return { pages: source.pages, lsn };
      } finally {
        await this.#end();
      }
    } finally {
      this.#inFlight = null;
    }
  }

  /** Handles a message from the writer thread. */
  receive(message: Extract<FromWorker, { readonly kind: 'import-ready' | 'import-ended' }>): void {
    if (message.kind === 'import-ended') this.#inFlight?.onEnded();
    else if (message.error === null) this.#inFlight?.onReady(message);
    else this.#inFlight?.onRefused(new TidemarkError(message.error.code, message.error.message));
  }

  /** Fails the current import because the engine has ended or has found no thread for it. */
  abandon(reason: TidemarkError): void {
    this.#inFlight?.onRefused(reason);
    this.#inFlight?.onEnded();
  }

  #begin(): Promise<PresentHeader> {
    return new Promise((resolve, reject) => {
      this.#inFlight = { onReady: resolve, onRefused: reject, onEnded: () => {} };
      this.#engine.send({ kind: 'import-begin' });
    });
  }

  /** Resumes SQLite once all submitted pages are durable, because the page cache does not hold them. */
  async #end(): Promise<void> {
    const engine = this.#engine;
    while (!engine.hasEnded()) {
      const head = engine.volume.headLsn;
      try {
        await engine.volume.whenDurable(head);
      } catch (error) {
        if (isTidemarkError(error, 'OUTCOME_UNKNOWN')) continue;
        engine.end(isTidemarkError(error) ? error : brokenError(error));
      }
      if (engine.hasEnded()) break;
      const ended = new Promise<void>((resolve) => {
        if (this.#inFlight !== null) this.#inFlight.onEnded = resolve;
      });
      engine.send({ kind: 'import-end', headLsn: head });
      await ended;
      break;
    }
  }
}
