/**
 * Moves a running compute node to another build of SQLite when its cluster's level rises. Engines that open from then on
 * have the new build. This reopens the others one at a time, each between its transactions. Their connections continue as
 * after a planned failover.
 *
 * No rule about data depends on its speed: an engine of either build converts a state before it writes to it.
 */
import { noteRequestBug } from '../../src/adapters/request-bugs.ts';
import { Deposed } from '../../src/base/deposed.ts';
import type { NodeEnvironment } from '../cluster/io/environment.ts';
import { pause } from '../cluster/io/pause.ts';
import type { VolumeLog } from '../log/volume-log.ts';
import type { OpenedPast, VolumeRegistry } from './registry.ts';

/** New transactions wait this long for the open ones to end. */
const DRAIN_MS = 500;
/** The pause before another attempt at the engines that were busy. */
const RETRY_MS = 2_000;

/** The engines of a node whose SQLite can change. */
export interface SwitchedEngines {
  /** Returns true if the log's engine runs an earlier build of SQLite than new engines do. */
  isOutdated(log: VolumeLog): boolean;
  /** Ends the threads of an earlier build. Returns false if an engine still needs them. */
  closeOutdatedThreads(): Promise<boolean>;
}

interface SwitchParts extends Pick<NodeEnvironment, 'timers' | 'logger'> {
  readonly engines: SwitchedEngines;
  readonly registry: VolumeRegistry;
}

export class SqliteSwitch {
  readonly #parts: SwitchParts;
  #isRunning = false;
  #isClosed = false;

  constructor(parts: SwitchParts) {
    this.#parts = parts;
  }

  /** Call it whenever the level has risen. */
  start(): void {
    if (this.#isRunning) return;
    this.#isRunning = true;
    this.#run()
      .catch((error: unknown) => noteRequestBug(this.#parts.logger, error, 'the switch of SQLite'))
      .finally(() => {
        this.#isRunning = false;
      });
  }

  close(): void {
    this.#isClosed = true;
  }

  async #run(): Promise<void> {
    const { engines, registry, timers } = this.#parts;
    while (!this.#isClosed && !(await engines.closeOutdatedThreads())) {
      for (const opened of [...registry.opened(), ...registry.openPointsInTime()])
        if (!this.#isClosed && engines.isOutdated(opened.log)) await this.#close(opened);
      if (!(await engines.closeOutdatedThreads())) await pause(timers, RETRY_MS);
    }
  }

  async #close(opened: OpenedPast): Promise<void> {
    const { registry } = this.#parts;
    const { engine, name } = opened;
    if (!(await engine.tryDrain(DRAIN_MS))) return;
    const reason = new Deposed('evicted', `volume '${name}' was reopened with a newer SQLite`, {
      nextStep: 'Retry the request; the volume reopens automatically.',
    });
    const isVolume = registry.closable(name) === opened;
    if (!registry.evict(opened, reason)) await engine.tryDrain(0, () => false);
    // If this fails, the volume's next client opens it.
    else if (isVolume) await registry.get(name).catch(() => {});
  }
}
