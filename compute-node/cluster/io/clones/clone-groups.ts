/**
 * Stores the members of each clone group in a register next to the volume records. A group's id has the form of a
 * volume's, so that a finished group is retired and forgotten in the same way.
 *
 * Invariant: a group without members is *closed*, and never gets one again. One register thus orders every join
 * with the departure of the last member.
 */
import type { VolumeId } from '../../../../src/log/lsn.ts';
import { decodeCloneGroup, encodeCloneGroup } from '../../../../src/register/clone-group.ts';
import type { RegisterContent } from '../../../../src/register/proposer.ts';
import { BatchedChanges } from './batched-changes.ts';
import type { RegisterMembers } from '../../metadata-nodes.ts';

const PREFIX = 'retention/clones-';

type Clones = readonly VolumeId[];
type Change = (clones: Clones) => Clones | null;

type Written = Promise<{ readonly content: RegisterContent }>;

interface Options {
  /** See ../registers.ts. */
  readonly registers: {
    read(key: string, members: RegisterMembers): Promise<RegisterContent>;
    create(key: string, members: RegisterMembers, value: Uint8Array): Written;
    change(
      key: string,
      members: RegisterMembers,
      change: (current: Uint8Array | null) => Uint8Array | null,
      after?: Promise<unknown>,
    ): Written;
  };
  /** The nodes that store the cluster's own registers. */
  readonly members: RegisterMembers;
}

/** Every method returns the group's committed members. */
export class CloneGroups {
  readonly #options: Options;
  readonly #batches = new BatchedChanges<Clones>();

  constructor(options: Options) {
    this.#options = options;
  }

  async read(group: VolumeId): Promise<Clones> {
    const { registers, members } = this.#options;
    return clonesIn(await registers.read(PREFIX + group, members));
  }

  /** Creates a group whose id the caller has just generated, unless the cleanup of `first` has closed it. */
  async create(group: VolumeId, first: VolumeId): Promise<Clones> {
    const { registers, members } = this.#options;
    return clonesIn((await registers.create(PREFIX + group, members, encodeCloneGroup([first]))).content);
  }

  /** Adds the clone once `after` has resolved, unless the group is closed. */
  join(group: VolumeId, clone: VolumeId, after: Promise<unknown>): Promise<Clones> {
    const add: Change = (clones) =>
      clones.length === 0 || clones.includes(clone) ? null : [...clones, clone];
    return this.#change(group, add, after);
  }

  /**
   * Removes clones. It writes even if none of them is a member: that closes a group whose creator has stalled, and
   * overrides a join that only a few nodes have accepted.
   */
  remove(group: VolumeId, gone: Clones): Promise<Clones> {
    return this.#change(group, (clones) => clones.filter((clone) => !gone.includes(clone)));
  }

  #change(group: VolumeId, change: Change, after?: Promise<unknown>): Promise<Clones> {
    return this.#batches.apply(group, this.#commit.bind(this, group), change, after);
  }

  async #commit(group: VolumeId, change: Change, after?: Promise<unknown>): Promise<Clones> {
    const { registers, members } = this.#options;
    const changeBytes = (value: Uint8Array | null): Uint8Array | null => {
      const next = change(clonesIn({ value }));
      return next === null ? null : encodeCloneGroup(next);
    };
    return clonesIn((await registers.change(PREFIX + group, members, changeBytes, after)).content);
  }
}

function clonesIn({ value }: Pick<RegisterContent, 'value'>): Clones {
  return value === null ? [] : decodeCloneGroup(value);
}
