/** Finds the online migrations whose old side has followed for a whole history window since the switch. */
import type { VolumeId } from '../../../src/log/lsn.ts';
import { deploymentOf, endsByItself } from '../../../src/register/deployment.ts';
import type { NamedVolume } from '../../cluster/io/directory.ts';
import { Agenda } from '../../cluster/io/listing/agenda.ts';
import { readMedianTime } from '../../cluster/io/time/storage-times.ts';
import type { ComputeContext } from '../../timelines/context.ts';

export class SelfEnding {
  readonly #context: ComputeContext;
  readonly #changed: Set<VolumeId>;
  readonly #ends = new Agenda<VolumeId>();

  constructor(context: ComputeContext) {
    this.#context = context;
    this.#changed = context.directory.listing.watch();
  }

  /** Yields their live volumes, as of the listing's last refresh. The storage nodes' clocks must agree. */
  async *due(): AsyncGenerator<NamedVolume> {
    const { clock, directory } = this.#context;
    for (const volume of this.#changed) {
      const endMicros = this.#endOf(volume);
      if (endMicros === null) this.#ends.delete(volume);
      else this.#ends.set(volume, endMicros);
    }
    this.#changed.clear();
    const due = [...this.#ends.takeDue(clock.now().wallMicros)];
    // Those that do not end now are found again.
    for (const volume of due) this.#changed.add(volume);
    for (const named of due.flatMap((volume) => directory.listing.named(volume) ?? [])) {
      const { earliest } = await readMedianTime(this.#context, named.registerMembers);
      if ((this.#endOf(named.volume) ?? earliest) < earliest) yield named;
    }
  }

  #endOf(volume: VolumeId): number | null {
    const { listing, settings } = this.#context.directory;
    const member = deploymentOf(settings.listed(volume).mode);
    if (!endsByItself(member)) return null;
    const retention = listing.retention(volume);
    return retention && member.start.micros + retention.windowMs * 1_000;
  }
}
