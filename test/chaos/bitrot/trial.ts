/**
 * Runs a node that starts from damaged files beside five intact peers. It must never give a wrong response,
 * and must soon be repaired.
 */
import { NO_EPOCH, compareEpochs, formatEpoch } from '../../../src/log/epoch.ts';
import { NO_LSN, type PgIndex } from '../../../src/log/lsn.ts';
import type { ReadPagesRequest } from '../../../src/messages/pages.ts';
import { headRun, runById } from '../../../src/timeline/visibility.ts';
import { type FoundDisk, StorageCluster, TEST_CLUSTER } from '../../support/storage/storage-cluster.ts';
import { LIMITS, NODE, type NodeImage, PAGES_PER_PG, PG_COUNT } from './image.ts';

/** The virtual time allowed for querying peers, filling gaps and copying pages. */
const HEALING_MS = 20_000;
const STEP_MS = 100;

export interface TrialOutcome {
  /** Empty if the trial passed. */
  readonly violations: readonly string[];
  /** The virtual time until nothing was suspect. */
  readonly healedMs: number;
  /** True if the node refused a request in the meantime. */
  readonly wasNoticed: boolean;
}

export function tryStart(image: NodeImage, found: FoundDisk): TrialOutcome {
  const trial = new Trial(image);
  try {
    trial.start(found);
    const healedMs = trial.heal();
    trial.checkWhole();
    trial.restart();
    trial.checkWhole();
    return { violations: trial.violations, healedMs, wasNoticed: trial.wasNoticed };
  } catch (error) {
    return {
      violations: [...trial.violations, (error as Error).stack ?? String(error)],
      healedMs: 0,
      wasNoticed: true,
    };
  }
}

class Trial {
  readonly violations: string[] = [];
  wasNoticed = false;
  private readonly image: NodeImage;
  private readonly cluster: StorageCluster;

  constructor(image: NodeImage) {
    this.image = image;
    this.cluster = new StorageCluster({ limits: LIMITS, disks: image.peers, absent: [NODE] });
  }

  start(found: FoundDisk): void {
    this.cluster.startFrom(NODE, found);
    this.checkSaid();
    this.cluster.pump();
    this.checkSaid();
  }

  heal(): number {
    for (let passedMs = 0; passedMs < HEALING_MS; passedMs += STEP_MS) {
      if (this.cluster.core(NODE)?.isIntact === true) return passedMs;
      this.cluster.advance(STEP_MS);
      if (passedMs % 500 === 0) this.checkSaid();
    }
    this.violations.push(`not repaired after ${HEALING_MS} ms: ${this.stateText()}`);
    return HEALING_MS;
  }

  restart(): void {
    this.cluster.restart(NODE);
    this.heal();
  }

  /** Checks that the node serves no wrong bytes, and never vouches for less than it acknowledged. */
  private checkSaid(): void {
    this.checkReads(true);
    this.checkCommits(true);
    this.checkClaims();
    this.checkRegisters();
  }

  checkWhole(): void {
    this.checkReads(false);
    this.checkCommits(false);
    this.checkClaims();
    for (const { pg, scl, promised } of this.image.segments) {
      const segment = this.cluster.core(NODE)?.segments.get(this.image.volume.volume, pg) ?? null;
      if (segment === null || segment.scl < scl || compareEpochs(segment.promised, promised) < 0) {
        this.violations.push(
          `PG ${pg} is not repaired: SCL ${segment?.scl} of ${scl}, promised ${segment && formatEpoch(segment.promised)}`,
        );
      }
    }
  }

  private checkReads(mayRefuse: boolean): void {
    const { volume, points } = this.image;
    for (const point of points) {
      for (let pg = 0; pg < PG_COUNT; pg += 1) {
        const pages = Array.from({ length: PAGES_PER_PG }, (_, i) => pg * PAGES_PER_PG + i + 1);
        const requested = pages.map((page) => [page]);
        for (const some of mayRefuse ? requested : [pages])
          this.checkRead(volume.readPages(some, { ...point, pg }), mayRefuse);
      }
    }
  }

  private checkRead(request: ReadPagesRequest, mayRefuse: boolean): void {
    const { volume } = this.image;
    const reply = this.cluster.call(NODE, 'readPages', request);
    const where = `pages ${request.pages.join(', ')} at (${request.run}, ${request.lsn})`;
    if (reply === null || reply.refusal !== null) {
      this.wasNoticed = true;
      if (!mayRefuse)
        this.violations.push(`${where} are refused: ${reply?.refusal?.code} ${reply?.refusal?.message}`);
      return;
    }
    for (const { page, data } of reply.pages) {
      const expected = volume.replay({ volume: volume.volume, run: request.run, lsn: request.lsn }, page);
      if (Buffer.compare(data, expected ?? new Uint8Array(0)) !== 0)
        this.violations.push(`wrong bytes of page ${page}: ${where}`);
    }
  }

  /** Checks that a point in time resolves to the PG's newest commit at or below it. */
  private checkCommits(mayRefuse: boolean): void {
    const { volume, points, pinned } = this.image;
    for (const { run, lsn } of points.filter((point) => point !== pinned)) {
      for (let pg = 0 as PgIndex; pg < PG_COUNT; pg = (pg + 1) as PgIndex) {
        const reply = this.cluster.call(NODE, 'findCommit', {
          clusterId: TEST_CLUSTER,
          volume: volume.volume,
          pg,
          run,
          fromLsn: runById(volume.runs, run)?.firstLsn ?? NO_LSN,
          throughLsn: lsn,
          throughMicros: Number.MAX_SAFE_INTEGER,
          requiredScl: volume.tail(pg, lsn),
        });
        const where = `the commit at (${run}, ${lsn}) in PG ${pg}`;
        if (reply === null || reply.refusal !== null) {
          this.wasNoticed = true;
          if (!mayRefuse) this.violations.push(`${where} is refused: ${reply?.refusal?.message}`);
          continue;
        }
        const newest = volume.log.findLast(
          (made) => made.pg === pg && made.run === run && made.record.lsn <= lsn,
        );
        const expected = newest?.record.lsn ?? 0;
        if (reply.lsn !== expected) this.violations.push(`${where} is ${expected}, not ${reply.lsn}`);
      }
    }
  }

  /** Checks what a takeover would learn now. The fence uses the promised epoch, so it changes nothing. */
  private checkClaims(): void {
    const { volume, segments } = this.image;
    for (const { pg, scl, promised } of segments) {
      const body = { clusterId: TEST_CLUSTER, volume: volume.volume, pg, epoch: promised, configVersion: 1 };
      const stale = { ...body, epoch: { number: promised.number - 1, writerId: 'w1' } };
      if (this.cluster.call(NODE, 'fence', stale)?.promised === true) {
        this.violations.push(`PG ${pg} promises less than it had promised`);
      }
      const reply = this.cluster.call(NODE, 'fence', body);
      if (reply === null || reply.refusal !== null) {
        this.wasNoticed = true;
        continue;
      }
      if (!reply.intact) this.wasNoticed = true;
      else if (reply.scl < scl)
        this.violations.push(`PG ${pg} vouches for SCL ${reply.scl}, ${scl} was acknowledged`);
    }
  }

  /** Checks that an acceptor reports no older ballot than it had accepted. */
  private checkRegisters(): void {
    for (const [key, ballot] of this.image.registers) {
      const reply = this.cluster.call(NODE, 'registerPrepare', {
        clusterId: TEST_CLUSTER,
        key,
        ballot: NO_EPOCH,
      });
      if (reply === null || reply.refusal !== null) {
        this.wasNoticed = true;
        continue;
      }
      if (compareEpochs(reply.acceptedBallot ?? NO_EPOCH, ballot) < 0) {
        this.violations.push(`register ${key} shows less than was accepted`);
      }
    }
  }

  private stateText(): string {
    const core = this.cluster.core(NODE);
    const segments = [...(core?.segments.all() ?? [])].map(
      ({ name, scl, watermark, quarantine, suspectPages, manifest, coalesced }) =>
        `${name} SCL ${scl} of ${watermark}, in page form ${coalesced}, ${quarantine?.kind ?? 'no quarantine'}, ` +
        `${suspectPages.intervals.length} suspect intervals, head ${manifest === null ? 'none' : headRun(manifest.value.runs).id}`,
    );
    const lines = this.cluster.logs
      .filter(({ node }) => node === NODE)
      .slice(-6)
      .map((line) => JSON.stringify(line));
    return [...segments, ...lines].join('; ');
  }
}
