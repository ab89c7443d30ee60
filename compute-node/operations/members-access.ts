/**
 * Gives access to a volume's membership: directly if the volume is open in this process, and otherwise
 * through its primary's admin API. The values are sent unchanged as JSON.
 */
import type { Clock, Timers } from '../../src/env/env.ts';
import type { NodeId, PgIndex, VolumeId } from '../../src/log/lsn.ts';
import type { RegisterPlace } from '../../src/register/place.ts';
import { callComputeNode, type Credentials } from '../cluster/io/compute-node-request.ts';
import type { MembersAccess, MembersVisit } from './segment-mover.ts';
import type { VolumePrimary } from '../cluster/io/primary-survey.ts';
import type { LogLoan, VolumeMembers } from '../log/volume-log.ts';
import type { VolumeDirectory } from '../cluster/io/directory.ts';
import { atPrimary } from '../cluster/io/at-primary.ts';

const REQUEST_TIMEOUT_MS = 30_000;

/** Reaches the membership of a volume whose primary is another compute node. */
export type RemoteMembers = (primary: VolumePrimary, volume: string) => MembersAccess;

interface MembersSources {
  readonly clock: Clock;
  readonly timers: Timers;
  readonly directory: VolumeDirectory;
  readonly remote: RemoteMembers;
  /** Opens the volume on this node. Rejects with VOLUME_HELD if another node is the primary. */
  open(): Promise<{ readonly log: { readonly volume: VolumeId; readonly members: VolumeMembers } }>;
}

/** Uses the borrowed log while that lasts, so that a visit to a closed volume needs no SQL thread. */
export function visitMembers(name: string, sources: MembersSources, loan: LogLoan | null): MembersVisit {
  const open = async () => (loan === null || loan.isOver ? sources.open() : { log: await loan.log });
  return { access: () => accessMembers(name, { ...sources, open }), end: async () => loan?.end() };
}

export function accessMembers(name: string, sources: MembersSources): Promise<MembersAccess> {
  const here = async (): Promise<MembersAccess> => {
    const { log } = await sources.open();
    return localMembers(
      () => log.members,
      (place) => sources.directory.moveRegisters({ name, volume: log.volume }, place),
    );
  };
  return atPrimary(sources, here, (primary) => sources.remote(primary, name));
}

/** `onRegistersMoved` must point the volume's name at the new location of its registers, unless another volume has that name by then. */
export function localMembers(
  members: () => VolumeMembers,
  onRegistersMoved: (place: RegisterPlace) => Promise<void>,
): MembersAccess {
  return {
    read: async () => {
      const { pgs, changes, registers } = members();
      return { pgs, changes, registers };
    },
    moveRegisters: async (six) => onRegistersMoved(await members().moveRegisters(six)),
    propose: async (pg, six) => members().propose(pg, six),
    revert: async (pg) => members().revert(pg),
  };
}

export function httpMembers(primary: VolumePrimary, volume: string, credentials: Credentials): MembersAccess {
  const path = `/-/volumes/${encodeURIComponent(volume)}/members`;
  const send = (body: object | null) =>
    callComputeNode(primary, { path, body, credentials, timeoutMs: REQUEST_TIMEOUT_MS });
  return {
    read: async () => (await send(null)) as Awaited<ReturnType<MembersAccess['read']>>,
    propose: async (pg: PgIndex, members: readonly NodeId[]) => void (await send({ pg, members })),
    revert: async (pg: PgIndex) => void (await send({ pg, revert: true })),
    moveRegisters: async (members: readonly NodeId[]) => void (await send({ registers: members })),
  };
}
