/**
 * Tests when a batch's output is released. Random events pass through Output and BatchRun on a volume whose
 * VDL and confirmations are delayed. No output may be sent before VDL covers it. Output that no later MTR of
 * the batch covers must also wait for a confirmation that began after it was posted.
 */
import type { FromWorker } from '../../../../compute-node/engine/worker-messages.ts';
import type { BatchEvent } from '../../../../compute-node/engine/api.ts';
import { BatchRun } from '../../../../compute-node/engine/batch-run.ts';
import { Output } from '../../../../compute-node/engine/worker/output.ts';
import { type Lsn, NO_LSN, toLsn } from '../../../../src/log/lsn.ts';
import { MemoryVolume } from '../../../support/engine/memory-volume.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import type { Arena } from './arena.ts';

const ACTIONS = 80;
const MEMORY_PAGE = 4096;

interface Said {
  /** The LSN that the output depends on. */
  lsn: Lsn;
  /** True if a later MTR of the same batch covers it. */
  isCovered: boolean;
  /** Confirmations begun before it was posted do not count. */
  confirmationsBefore: number;
}

export const output: Arena = {
  async runSeed(seed) {
    const play = new Play(seed);
    await play.run();
    return play.violations;
  },
};

class Play {
  readonly violations: string[] = [];
  private readonly random: SeededRandom;
  private readonly volume = new MemoryVolume();
  private readonly said = new Map<number, Said>();
  private readonly open: { readonly number: number; readonly resolve: () => void }[] = [];
  /** The numbers of the confirmations that have arrived. */
  private readonly confirmed = new Set<number>();
  private confirmations = 0;
  private nextMark = 1;
  private unposted: number[] = [];
  private sawLsn: Lsn = NO_LSN;

  constructor(seed: number) {
    this.random = new SeededRandom(seed);
    this.volume.hold();
  }

  async run(): Promise<void> {
    const isStrong = this.random.chance(0.7);
    const run = new BatchRun({
      volume: this.volume,
      isStrong,
      onEvent: (event) => this.onGiven(event, isStrong),
      credit: () => {},
      cancel: () => {},
      onDone: () => {},
    });
    const post = (message: FromWorker): void => {
      if (message.kind === 'output') run.accept(message, () => this.confirm());
    };
    const out = new Output(post, 1, 1);
    for (let i = 0; i < ACTIONS; i += 1) {
      this.act(out);
      if (this.random.chance(0.5)) await settle();
    }
    this.post(out, true);
    this.volume.release();
    while (this.open.length > 0) this.open.shift()?.resolve();
    await run.finished;
  }

  private act(out: Output): void {
    const dice = this.random.next();
    if (dice < 0.35) {
      this.say(out);
    } else if (dice < 0.5) {
      this.sawLsn = this.commit();
      out.cover();
      for (const mark of this.unposted) {
        const output = this.said.get(mark);
        if (output !== undefined) this.said.set(mark, { ...output, isCovered: true });
      }
    } else if (dice < 0.6) {
      // The batch sees another connection's commit.
      this.sawLsn = this.commit();
    } else if (dice < 0.75) {
      this.post(out, false);
    } else if (dice < 0.9) {
      const { vdl, headLsn } = this.volume;
      this.volume.advanceTo(vdl + this.random.below(headLsn - vdl + 1));
    } else {
      this.open.splice(this.random.below(this.open.length + 1), 1)[0]?.resolve();
    }
  }

  private say(out: Output): void {
    const mark = this.nextMark++;
    this.said.set(mark, { lsn: this.sawLsn, isCovered: false, confirmationsBefore: 0 });
    this.unposted.push(mark);
    out.event({ kind: 'step-begin', step: mark, columns: [] });
  }

  private post(out: Output, isLast: boolean): void {
    for (const mark of this.unposted) {
      const output = this.said.get(mark);
      if (output !== undefined) {
        this.said.set(mark, { ...output, lsn: this.sawLsn, confirmationsBefore: this.confirmations });
      }
    }
    this.unposted = [];
    const done = {
      isAutocommit: true,
      holdsWriterLock: false,
      error: null,
      description: null,
      changeset: null,
    };
    out.post(this.sawLsn, isLast ? done : null);
  }

  private commit(): Lsn {
    const page = toLsn(this.volume.headLsn + 1);
    const body = new Uint8Array(MEMORY_PAGE);
    return this.volume.submit({ changes: [{ page: (1 + (page % 3)) as never, kind: 'image', body }] }).cpl;
  }

  private confirm(): Promise<void> {
    this.confirmations += 1;
    const number = this.confirmations;
    return new Promise((resolve) => {
      this.open.push({
        number,
        resolve: () => {
          this.confirmed.add(number);
          resolve();
        },
      });
    });
  }

  private onGiven(event: BatchEvent, isStrong: boolean): void {
    if (event.kind !== 'step-begin') return;
    const output = this.said.get(event.step);
    if (output === undefined) return;
    if (output.lsn > this.volume.vdl) {
      this.violations.push(`sent at VDL ${this.volume.vdl}, although it depends on ${output.lsn}`);
    }
    if (!isStrong || output.isCovered) return;
    const isConfirmed = [...this.confirmed].some((number) => number > output.confirmationsBefore);
    if (!isConfirmed) this.violations.push('a read was sent unconfirmed');
  }
}

function settle(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}
