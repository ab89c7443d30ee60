/**
 * Lists the embedded replicas whose connection has something to lose: an open transaction or session state.
 * A replica's requests carry only its client id, so this list does the job of Hrana's baton. It names the
 * compute node that has the connection, and it outlives that node.
 *
 * The list belongs to the volume's name, because a transaction is also lost when its volume is recreated. It
 * is spread over several registers, so that clients rarely wait for each other.
 *
 * Invariants
 * 1. A listing is replaced or removed only by a caller that names its id, so a delayed request cannot remove
 *    the listing of a newer transaction.
 * 2. The listing of a transaction that may write is evicted only from a full register, and only after a day.
 * 3. A client's latest rollback is stored as a second listing, which has nothing to lose and is evicted first.
 */
import { createHash } from 'node:crypto';
import { softCrc32 } from '../../../src/base/crc32.ts';
import { type Format, openEnvelope, encodeEnvelope } from '../../../src/base/envelope.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import { FieldReader } from '../../../src/base/field-reader.ts';
import type { Clock } from '../../../src/env/env.ts';
import { REPLICAS_PREFIX } from '../../../src/register/forgetting.ts';
import type { ComputeNodes } from '../../cluster/io/compute-nodes.ts';
import type { Registers } from '../../cluster/io/registers.ts';
import type { ReplicaRegisters } from '../../timelines/forget/forgetter.ts';
import type { RegisterMembers } from '../../cluster/metadata-nodes.ts';

const FORMAT: Format = { what: 'embedded replica clients', tag: 0x2e, version: 1 };
const REGISTERS_PER_NAME = 16;
/** A full register has about 40 KiB, which every change rewrites. */
export const MAX_LISTINGS = 256;
export const ABANDONED_AFTER_MS = 24 * 3_600_000;
/** This exceeds the time for which a request can be on its way to a handler. */
const ROLLBACK_KEPT_MS = 15 * 60_000;
const ROLLBACK_SUFFIX = ' rollback';
const MAX_TEXT_CHARS = 2_048;

export interface NodeAddress {
  readonly incarnation: string;
  readonly url: string;
}

export interface Listing {
  /** Identifies one connection, or one loss of a connection. */
  readonly id: string;
  /** The compute node that has the connection, or null if the connection is lost. */
  readonly owner: NodeAddress | null;
  /** A digest of the subject of the client's token. */
  readonly subject: string;
  readonly mayWrite: boolean;
  readonly isInTransaction: boolean;
  /** True if the connection has PRAGMA settings or temporary tables. */
  readonly hasState: boolean;
}

export interface StoredListing extends Listing {
  /** A digest of the client id. */
  readonly client: string;
  readonly listedAtMs: number;
}

/** The end of a transaction that did not commit (features/embedded-replicas/server/late-statements.ts). */
export interface Rollback {
  readonly id: string;
  /** A digest of the id of the socket that carried it. */
  readonly socket: string;
  readonly ageMs: number;
}

export interface ClientRecord {
  readonly listing: Listing | null;
  readonly rollback: Rollback | null;
}

export class ClientRegister {
  readonly #registers: Pick<Registers, 'read' | 'change'>;
  readonly #members: RegisterMembers;
  readonly #clock: Clock;
  readonly #computeNodes: Pick<ComputeNodes, 'mayBeCopied'> | undefined;

  constructor(
    registers: Pick<Registers, 'read' | 'change'>,
    members: RegisterMembers,
    clock: Clock,
    computeNodes?: Pick<ComputeNodes, 'mayBeCopied'>,
  ) {
    this.#computeNodes = computeNodes;
    this.#registers = registers;
    this.#members = members;
    this.#clock = clock;
  }

  /** Returns what is committed about the client. Rejects with NO_QUORUM. */
  async find(name: string, clientId: string): Promise<ClientRecord> {
    const client = digestOf(clientId);
    const { value } = await this.#registers.read(keyOf(name, client), this.#members);
    const listings = decodeListings(value);
    const stored = listings.find((listing) => listing.client === client + ROLLBACK_SUFFIX);
    return {
      listing: await this.#checked(listings.find((listing) => listing.client === client) ?? null),
      rollback: stored
        ? { id: stored.id, socket: stored.subject, ageMs: this.#nowMs - stored.listedAtMs }
        : null,
    };
  }

  /** Stores the client's latest rollback. A full register takes one more entry for it. Rejects with NO_QUORUM. */
  async noteRollback(name: string, clientId: string, { id, socket }: Omit<Rollback, 'ageMs'>): Promise<void> {
    const client = digestOf(clientId);
    const listedAtMs = this.#nowMs;
    const nothingToLose = { owner: null, mayWrite: false, isInTransaction: false, hasState: false };
    const stored = { ...nothingToLose, client: client + ROLLBACK_SUFFIX, listedAtMs, id, subject: socket };
    await this.#registers.change(keyOf(name, client), this.#members, (value) => {
      const others = currentListings(value, listedAtMs).filter((listing) => listing.client !== stored.client);
      const evicted = others.length < MAX_LISTINGS ? undefined : others.find(isRollback);
      return encodeListings([...others.filter((listing) => listing !== evicted), stored]);
    });
  }

  /**
   * Replaces the listing `previous` with `next`. Null stands for no listing. Rejects with UNAVAILABLE if the
   * client has another listing by now, with OVERLOADED, or with NO_QUORUM, after which the change may still
   * take effect.
   */
  async replace(
    name: string,
    clientId: string,
    previous: Listing | null,
    next: Listing | null,
  ): Promise<void> {
    const client = digestOf(clientId);
    const listedAtMs = this.#nowMs;
    let refusal: TidemarkError | null = null;
    await this.#registers.change(keyOf(name, client), this.#members, (value) => {
      const listings = currentListings(value, listedAtMs);
      const current = listings.find((listing) => listing.client === client);
      const others = listings.filter((listing) => listing !== current);
      // A retry may see the value of its own earlier attempt.
      refusal = current?.id === previous?.id || current?.id === next?.id ? null : listingChanged();
      if (refusal !== null) return null;
      if (next === null) return encodeListings(others);
      const kept = others.length < MAX_LISTINGS ? others : withoutOne(others, next, listedAtMs);
      if (kept !== null) return encodeListings([...kept, { ...next, client, listedAtMs }]);
      refusal = registerFull(name);
      return null;
    });
    if (refusal !== null) throw refusal;
  }

  /** A copy of the disks has the original's listings. Without its URL, the owner counts as gone. */
  async #checked(listing: StoredListing | null): Promise<Listing | null> {
    if (listing?.owner == null) return listing;
    const { owner, listedAtMs } = listing;
    const mayBeCopied = await this.#computeNodes?.mayBeCopied(owner.incarnation, listedAtMs * 1_000);
    return mayBeCopied === true ? { ...listing, owner: { ...owner, url: '' } } : listing;
  }

  get #nowMs(): number {
    return Math.floor(this.#clock.now().wallMicros / 1_000);
  }
}

function isRollback({ client }: StoredListing): boolean {
  return client.endsWith(ROLLBACK_SUFFIX);
}

function currentListings(value: Uint8Array | null, nowMs: number): readonly StoredListing[] {
  return decodeListings(value).filter(
    (listing) => !isRollback(listing) || nowMs - listing.listedAtMs < ROLLBACK_KEPT_MS,
  );
}

export function digestOf(text: string): string {
  return createHash('sha256').update(text).digest('base64url').slice(0, 22);
}

function keyOf(name: string, client: string): string {
  return keyPrefixOf(name) + (client.charCodeAt(0) % REGISTERS_PER_NAME);
}

function keyPrefixOf(name: string): string {
  return `${REPLICAS_PREFIX}${digestOf(name)}-`;
}

export const REPLICA_REGISTERS: ReplicaRegisters = {
  keysOf(name) {
    const prefix = keyPrefixOf(name);
    return Array.from({ length: REGISTERS_PER_NAME }, (_, index) => prefix + index);
  },
  empty: encodeListings([]),
  abandonedAfterMs: ABANDONED_AFTER_MS,
};

/** Evicts the oldest of the listings that matter least (invariant 2). Returns null if none may be evicted. */
function withoutOne(
  listings: readonly StoredListing[],
  newcomer: Listing,
  nowMs: number,
): readonly StoredListing[] | null {
  const evicted =
    listings.find(isRollback) ??
    listings.find(({ mayWrite }) => !mayWrite) ??
    listings.find(({ isInTransaction }) => newcomer.mayWrite && !isInTransaction) ??
    listings.find(({ listedAtMs }) => newcomer.mayWrite && nowMs - listedAtMs > ABANDONED_AFTER_MS);
  return evicted === undefined ? null : listings.filter((listing) => listing !== evicted);
}

export function encodeListings(listings: readonly StoredListing[]): Uint8Array {
  const rows = listings.map((listing) => [
    listing.client,
    listing.listedAtMs,
    listing.id,
    listing.owner === null ? null : [listing.owner.incarnation, listing.owner.url],
    listing.subject,
    listing.mayWrite,
    listing.isInTransaction,
    listing.hasState,
  ]);
  return encodeEnvelope(FORMAT, [rows], softCrc32);
}

/** Returns the listings, oldest first. Throws CORRUPT or WRONG_FORMAT. */
export function decodeListings(value: Uint8Array | null): readonly StoredListing[] {
  if (value === null) return [];
  const fields = new FieldReader(FORMAT.what, openEnvelope(FORMAT, value, softCrc32));
  const listings = fields.list('listing', readListing);
  fields.end();
  return listings;
}

function readListing(element: unknown, what: string): StoredListing {
  const fields = new FieldReader(what, element);
  const listing: StoredListing = {
    client: fields.string('client', MAX_TEXT_CHARS),
    listedAtMs: fields.int('time', 0),
    id: fields.string('id', MAX_TEXT_CHARS),
    owner: fields.nullable('owner', readAddress),
    subject: fields.string('subject', MAX_TEXT_CHARS),
    mayWrite: fields.bool('may write'),
    isInTransaction: fields.bool('in a transaction'),
    hasState: fields.bool('has state'),
  };
  fields.end();
  return listing;
}

function readAddress(element: unknown, what: string): NodeAddress {
  const fields = new FieldReader(what, element);
  const incarnation = fields.string('incarnation', MAX_TEXT_CHARS);
  const url = fields.string('URL', MAX_TEXT_CHARS, 0);
  fields.end();
  return { incarnation, url };
}

export function listingChanged(): TidemarkError {
  return new TidemarkError('UNAVAILABLE', 'a later request of this embedded replica has overtaken this one', {
    nextStep: 'Send one request at a time for each client id.',
  });
}

function registerFull(name: string): TidemarkError {
  return new TidemarkError(
    'OVERLOADED',
    `too many embedded replicas of volume '${name}' have an open or abandoned transaction`,
    { nextStep: 'End transactions before a program exits. An abandoned transaction counts for one day.' },
  );
}
