/** Charges the log that one writer buffers to the budgets of its compute node. */
import { notePassingBuffers } from '../../../../src/adapters/process-memory.ts';
import { KIB } from '../../../../src/base/limits.ts';
import type { KeptLog, LogBudgets } from '../../../cluster/log-budgets.ts';
import type { VolumeWriter } from '../writer.ts';

/** Less growth is charged at the next tick, by which time healthy storage nodes have acknowledged it. */
const STEP_BYTES = 32 * KIB;

export class LogCharges implements KeptLog {
  readonly #writer: VolumeWriter;
  readonly #budgets: LogBudgets;
  #hardeningBytes = 0;
  #laggingBytes = 0;

  constructor(writer: VolumeWriter, budgets: LogBudgets) {
    this.#writer = writer;
    this.#budgets = budgets;
  }

  /** Call it after each step of the writer. A log rests only after a tick, so its charge is then exact. */
  update(isTick: boolean): void {
    const { hardeningBytes, laggingBytes } = this.#writer;
    if (hardeningBytes > this.#hardeningBytes) notePassingBuffers(hardeningBytes - this.#hardeningBytes);
    this.#chargeHardening(hardeningBytes);
    if (Math.abs(laggingBytes - this.#laggingBytes) > (isTick ? 0 : STEP_BYTES))
      this.#chargeLagging(laggingBytes);
  }

  shed(): number {
    this.#writer.shedLagging();
    this.#laggingBytes = this.#writer.laggingBytes;
    return this.#laggingBytes;
  }

  /** Call it when the writer has ended. */
  release(): void {
    this.#chargeHardening(0);
    this.#chargeLagging(0);
  }

  #chargeHardening(bytes: number): void {
    this.#budgets.hardening.usedBytes += bytes - this.#hardeningBytes;
    this.#hardeningBytes = bytes;
  }

  #chargeLagging(bytes: number): void {
    this.#laggingBytes = bytes;
    this.#budgets.lagging.set(this, this.#writer.volume, bytes);
  }
}
