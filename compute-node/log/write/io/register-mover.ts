/**
 * Moves the two registers of an open volume to other nodes (register/place.ts). Any node can move the
 * retention register, but only the writer can move the manifest register. If a crash or a failover interrupts
 * the move, a repeated request resumes it and both end up at the same location. The retention register moves first, and
 * the manifest follows to wherever that went, so two requests that race cannot separate them.
 */
import type { Logger } from '../../../../src/adapters/logger.ts';
import { isTidemarkError, TidemarkError } from '../../../../src/base/errors.ts';
import type { Clock, Timers } from '../../../../src/env/env.ts';
import type { NodeId, VolumeId } from '../../../../src/log/lsn.ts';
import type { RegisterPlace } from '../../../../src/register/place.ts';
import type { VolumeMembers } from '../../volume-log.ts';
import { sameNodes } from '../../../cluster/placement.ts';
import type { NamedVolume, VolumeDirectory } from '../../../cluster/io/directory.ts';
import { pause } from '../../../cluster/io/pause.ts';
import type { Registers } from '../../../cluster/io/registers.ts';

const POLL_PAUSE_MS = 20;
const TIMEOUT_MS = 20_000;

interface RegisterMoverOptions {
  readonly registers: Registers;
  readonly volume: VolumeId;
  /** The location where the search for the retention register begins. */
  readonly from: RegisterPlace;
  /**
   * `manifestPlace` returns the manifest register's current location, and throws once the writer's epoch has
   * ended. `moveManifest` asks the writer to move it.
   */
  readonly manifestPlace: () => RegisterPlace;
  readonly moveManifest: (to: RegisterPlace) => void;
  readonly clock: Clock;
  readonly timers: Timers;
}

/** Resolves with the final location of both registers. Rejects with NO_QUORUM or DEPOSED. */
export async function moveRegisters(
  options: RegisterMoverOptions,
  members: readonly NodeId[],
): Promise<RegisterPlace> {
  const { registers, volume, from, clock, timers } = options;
  const retention = (await registers.readVolume('retention', volume, from)).place;
  const wanted = nextPlace(options.manifestPlace(), retention, members);
  const to = await registers.moveVolume('retention', volume, from, wanted);
  options.moveManifest(to);
  const untilMs = clock.now().monotonicMs + TIMEOUT_MS;
  while (options.manifestPlace().generation < to.generation) {
    if (clock.now().monotonicMs >= untilMs) throw tooLate(members);
    await pause(timers, POLL_PAUSE_MS);
  }
  return to;
}

/** Completes an interrupted move: the retention register and the name follow the manifest register. */
export async function finishRegisterMove(
  directory: VolumeDirectory,
  name: NamedVolume,
  members: VolumeMembers,
  logger: Logger,
): Promise<void> {
  const { registers } = members;
  if (registers.generation <= name.registerGeneration) return;
  try {
    await directory.moveRegisters(name, await members.moveRegisters(registers.members));
  } catch (error) {
    if (!isTidemarkError(error)) throw error;
    logger.log('warn', 'could not finish moving the registers; will retry when the volume is next opened', {
      volume: name.name,
      error,
    });
  }
}

/** Returns the newer of the two locations if it has the wanted members, otherwise the next generation. */
export function nextPlace(
  manifest: RegisterPlace,
  retention: RegisterPlace,
  members: readonly NodeId[],
): RegisterPlace {
  const newest = manifest.generation > retention.generation ? manifest : retention;
  if (sameNodes(newest.members, members)) return newest;
  return { members, generation: newest.generation + 1 };
}

function tooLate(members: readonly NodeId[]): TidemarkError {
  return new TidemarkError(
    'NO_QUORUM',
    `the manifest register did not move to ${members.join(', ')} within ${TIMEOUT_MS} ms`,
    { nextStep: 'Run `tidemark status` to check that its storage nodes are up, then retry.' },
  );
}
