/**
 * Limits what a token's patterns reach. Tidemark names its own copies of a volume, such as NAME-old, and such a name may
 * match a pattern that was meant for other volumes. A pattern therefore covers a copy only as far as the token has rights
 * on the copy's source. A grant that spells out the copy's name is not limited.
 *
 * Invariants
 * 1. A name only says that a volume may be a copy. Its stored purpose and mode decide.
 * 2. A copy can get a name that is free now, so a request that would then be refused fails at once with
 *    VOLUME_NOT_FOUND, and a connection is tied to the tenant that was checked.
 */
import { covers, EVERY_VOLUME, type Grant, lowerRole, type Role, roleAt } from '../../src/access/roles.ts';
import { BoundedMap } from '../../src/base/bounded-map.ts';
import { VOLUME_NAME_PATTERN } from '../../src/base/limits.ts';
import type { VolumeId } from '../../src/log/lsn.ts';
import { deploymentOf, namingOf, retiredOf } from '../../src/register/deployment.ts';
import { purposeByName } from '../../src/register/purpose.ts';
import { tenantOf } from '../../src/register/tenant.ts';
import type { SettingsValue } from '../../src/register/values.ts';
import { type NamedVolume, type VolumeDirectory, volumeNotFound } from '../cluster/io/directory.ts';
import { SessionError } from '../session/errors.ts';
import { originOf, originsIn } from '../timelines/origin.ts';

/** The names of a deployment's sides, which a client can foresee. */
const SIDE_NAME = /(-[0-9a-f]{8})?-(green|old)$/;
/** The names of keepers, rehearsals, replays and the clones of coding agents, which end at random. */
const RANDOM_NAME = /-kept-\w{6}$|-(rehearsal|replay)-[0-9a-f]{8}$|[0-9a-f]{10}$/;
/** An entry takes about 200 bytes, and saves a request one or two round trips. */
const MAX_CACHED_SOURCES = 100_000;

interface CopySource {
  /** The user's volume that the copy was made from. EVERY_VOLUME stands for one that is no longer known. */
  readonly name: string;
  /** True if writes to the copy can never reach the source or its history. */
  readonly isDisposable: boolean;
}

export interface CopyAccess {
  readonly role: Role | null;
  /** Present if the role holds only for this tenant of the name. */
  readonly tenant?: VolumeId;
}

export class CopyRights {
  readonly #directory: VolumeDirectory;
  /** By a volume's id and name. Null is for a user's volume. */
  readonly #sources = new BoundedMap<string, CopySource | null>(MAX_CACHED_SOURCES);

  constructor(directory: VolumeDirectory) {
    this.#directory = directory;
  }

  /**
   * Checks a role that the grants have on the name. `mayBeFree` is for a request that works without a volume, as by
   * creating it. Rejects with FORBIDDEN, VOLUME_NOT_FOUND or NO_QUORUM.
   */
  async require(
    grants: readonly Grant[],
    name: string,
    needed: Role,
    mayBeFree = false,
  ): Promise<CopyAccess> {
    const role = roleAt(grants, name);
    if (!mayBeLimited(grants, name)) return { role };
    const isSide = SIDE_NAME.test(name);
    // Tidemark never gives a random name twice, so an outdated entry does no harm.
    const known = isSide ? null : this.#directory.listing.names.get(name);
    const named = known ?? (await this.#directory.lookup(name));
    const dependsOnTenant =
      isSide && !liveNamesOf(name).every((live) => covers(roleAt(grants, live), role ?? needed));
    if (named === null) {
      if (dependsOnTenant && !mayBeFree) throw volumeNotFound(name);
      return { role };
    }
    const source = await this.#sourceOf(named);
    const limited = source === null ? role : roleOnCopy(grants, name, source);
    if (!covers(limited, needed)) throw refusal(name, source?.isDisposable ? 'read' : needed);
    return { role: limited, ...(dependsOnTenant && { tenant: tenantOf(named).id }) };
  }

  /** Returns a test for the names that a list may show. Rejects with NO_QUORUM. */
  async readable(grants: readonly Grant[]): Promise<(name: string) => boolean> {
    const hidden = new Set<string>();
    if (roleAt(grants, EVERY_VOLUME) === null && grants.some(({ volumes }) => volumes.includes('*'))) {
      const { listing, settings } = this.#directory;
      const candidates = (await listing.names.list()).filter(({ name }) => mayBeLimited(grants, name));
      if (candidates.length > 0) await settings.cached.refresh();
      for (const named of candidates) {
        const source = await this.#sourceOf(named, settings.cached.get(named.volume));
        if (source !== null && roleOnCopy(grants, named.name, source) === null) hidden.add(named.name);
      }
    }
    return (name) => roleAt(grants, name) !== null && !hidden.has(name);
  }

  /** Returns null for a user's volume. */
  async #sourceOf({ name, volume }: NamedVolume, listed?: SettingsValue | null): Promise<CopySource | null> {
    const key = `${volume} ${name}`;
    let source = this.#sources.get(key);
    if (source !== undefined) return source;
    const settings = listed ?? (await this.#directory.settings.read(volume));
    const owner = ownerOf(settings);
    if (owner !== null && owner !== name) source = { name: owner, isDisposable: false };
    else {
      const { purpose = purposeByName(name) } = settings;
      const isDisposable = purpose !== 'replay';
      source = purpose === 'user' ? null : { name: await this.#parentNameOf(volume), isDisposable };
    }
    this.#sources.set(key, source);
    return source;
  }

  async #parentNameOf(clone: VolumeId): Promise<string> {
    const id = await originsIn(this.#directory).readParent(clone);
    const parent = id === null || id === clone ? null : await this.#directory.records.read(id);
    if (parent === null) return EVERY_VOLUME;
    const settings = await this.#directory.settings.read(parent.volume);
    const source = isCopyName(parent.name) ? await this.#sourceOf(parent, settings) : null;
    return source?.name ?? ownerOf(settings) ?? parent.name;
  }
}

function isCopyName(name: string): boolean {
  return (SIDE_NAME.test(name) || RANDOM_NAME.test(name)) && VOLUME_NAME_PATTERN.test(name);
}

/** Returns true if the grants would give a lower role on the name if it were a copy's. */
function mayBeLimited(grants: readonly Grant[], name: string): boolean {
  return isCopyName(name) && unlimitedRole(grants, name) !== roleAt(grants, name);
}

function unlimitedRole(grants: readonly Grant[], name: string): Role | null {
  return roleAt(
    grants.filter(({ volumes }) => volumes === name || volumes === EVERY_VOLUME),
    name,
  );
}

function roleOnCopy(grants: readonly Grant[], name: string, source: CopySource): Role | null {
  const [onName, onSource] = [roleAt(grants, name), roleAt(grants, source.name)];
  const inherited = source.isDisposable && onSource !== null ? onName : lowerRole(onName, onSource);
  const unlimited = unlimitedRole(grants, name);
  return unlimited === null || covers(inherited, unlimited) ? inherited : unlimited;
}

/** Returns the name of the volume that this one is or was a side of, or keeps a snapshot for. */
function ownerOf({ mode }: SettingsValue): string | null {
  const stated = deploymentOf(mode)?.name ?? retiredOf(mode)?.name ?? originOf(mode).keeps?.name;
  if (stated !== undefined) return stated;
  const naming = namingOf(mode);
  if (naming === null || naming.periods.at(-1)?.to === null) return null;
  return naming.standbyOf ?? naming.name.replace(SIDE_NAME, '');
}

/** Returns the names whose deployments could give a side this name, with or without a spare name's digits. */
function liveNamesOf(side: string): readonly string[] {
  return [side.replace(SIDE_NAME, ''), side.slice(0, side.lastIndexOf('-'))];
}

/** The client may not learn the source's name. */
function refusal(name: string, needed: Role): SessionError {
  return new SessionError(
    'FORBIDDEN',
    `volume '${name}' is Tidemark's copy of another volume, and this operation requires the role '${needed}' on that volume too`,
    `use a token that has that role, or one that names '${name}' without a pattern`,
  );
}
