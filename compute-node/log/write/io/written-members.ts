/**
 * Applies an operator's membership changes to an open volume. Each request becomes manifest versions that the
 * writer commits.
 */
import type { Clock, Timers } from '../../../../src/env/env.ts';
import type { NodeId, PgIndex } from '../../../../src/log/lsn.ts';
import type { RegisterPlace } from '../../../../src/register/place.ts';
import type { PgConfig } from '../../../../src/register/values.ts';
import type { Registers } from '../../../cluster/io/registers.ts';
import type { MemberChange, VolumeMembers } from '../../volume-log.ts';
import type { VolumeWriter } from '../writer.ts';
import type { FloorKeeper } from './floor-keeper.ts';
import { moveRegisters } from './register-mover.ts';

interface WrittenMembersOptions {
  readonly writer: VolumeWriter;
  readonly registers: Registers;
  readonly floor: FloorKeeper;
  readonly clock: Clock;
  readonly timers: Timers;
  /** Throws if the volume is closed or its epoch has ended. */
  readonly checkIsOpen: () => void;
  /** Makes the writer act on the pending requests. */
  readonly flush: () => void;
}

export class WrittenMembers implements VolumeMembers {
  readonly #options: WrittenMembersOptions;

  constructor(options: WrittenMembersOptions) {
    this.#options = options;
  }

  get pgs(): readonly PgConfig[] {
    return this.#options.writer.manifest.pgs;
  }

  get changes(): readonly MemberChange[] {
    return this.#options.writer.memberChanges;
  }

  get registers(): RegisterPlace {
    return this.#options.writer.registerPlace;
  }

  propose(pg: PgIndex, proposed: readonly NodeId[]): void {
    this.#request((writer) => writer.proposeMembers(pg, proposed));
  }

  revert(pg: PgIndex): void {
    this.#request((writer) => writer.revertMembers(pg));
  }

  async moveRegisters(members: readonly NodeId[]): Promise<RegisterPlace> {
    const { writer, registers, floor, clock, timers, checkIsOpen } = this.#options;
    const place = await moveRegisters(
      {
        registers,
        volume: writer.volume,
        from: floor.place,
        manifestPlace: () => {
          checkIsOpen();
          return writer.registerPlace;
        },
        moveManifest: (to) => this.#request(() => writer.moveRegister(to)),
        clock,
        timers,
      },
      members,
    );
    floor.setPlace(place);
    return place;
  }

  #request(change: (writer: VolumeWriter) => void): void {
    this.#options.checkIsOpen();
    change(this.#options.writer);
    this.#options.flush();
  }
}
