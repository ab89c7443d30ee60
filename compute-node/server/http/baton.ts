/**
 * A baton is the token with which a client continues an HTTP stream. It names the stream, one turn (request)
 * of it, and the compute node that has it. An HMAC with a key shared by the cluster's compute nodes protects
 * it, so any of them can route the request and no one else can forge it. A baton is valid for one request,
 * and only for the subject that received it.
 *
 * The top bit of the turn says that the stream had nothing to lose, and the next bit that it is in a transaction.
 *
 * The layout, which is encoded in base64url:
 *   stream (8 bytes) · turn (8 bytes) · incarnation, line feed, URL ·
 *   HMAC-SHA256 of all that and the subject (32 bytes)
 */
import { createHmac, timingSafeEqual } from 'node:crypto';
import { SessionError } from '../../session/errors.ts';
import { type ClusterMember, keyFor } from '../peers/member.ts';

const IDS_BYTES = 16;
const MAC_BYTES = 32;
const REPLACEABLE = 1n << 63n;
const IN_TRANSACTION = 1n << 62n;

export interface BatonClaim {
  readonly stream: bigint;
  readonly turn: bigint;
  /** If the stream is gone, a new one may take its place. */
  readonly isReplaceable: boolean;
  /** The stream's next request begins inside a transaction, which none of its stored SQL can end. */
  readonly isInTransaction: boolean;
  /** The compute node that has the stream, or null if it is this one. */
  readonly elsewhere: Pick<ClusterMember, 'incarnation' | 'url'> | null;
}

export class Batons {
  readonly #key: Uint8Array;
  readonly #home: Buffer;

  constructor(member: ClusterMember) {
    this.#key = keyFor(member, 'batons');
    this.#home = Buffer.from(`${member.incarnation}\n${member.url}`);
  }

  write(
    { stream, turn, isReplaceable, isInTransaction }: Omit<BatonClaim, 'elsewhere'>,
    subject: string,
  ): string {
    const payload = Buffer.alloc(IDS_BYTES + this.#home.length);
    payload.writeBigUInt64BE(stream, 0);
    payload.writeBigUInt64BE(
      turn | (isReplaceable ? REPLACEABLE : 0n) | (isInTransaction ? IN_TRANSACTION : 0n),
      8,
    );
    payload.set(this.#home, IDS_BYTES);
    return Buffer.concat([payload, this.#mac(payload, subject)]).toString('base64url');
  }

  /** Verifies and decodes a baton. Throws BATON_INVALID. */
  read(baton: string, subject: string): BatonClaim {
    const bytes = Buffer.from(baton, 'base64url');
    const payload = bytes.subarray(0, -MAC_BYTES);
    if (
      payload.length < IDS_BYTES ||
      !timingSafeEqual(bytes.subarray(-MAC_BYTES), this.#mac(payload, subject))
    ) {
      throw invalidBaton();
    }
    const home = payload.subarray(IDS_BYTES);
    const turn = payload.readBigUInt64BE(8);
    return {
      stream: payload.readBigUInt64BE(0),
      turn: turn & ~(REPLACEABLE | IN_TRANSACTION),
      isInTransaction: (turn & IN_TRANSACTION) !== 0n,
      isReplaceable: turn >= REPLACEABLE,
      elsewhere: home.equals(this.#home) ? null : memberIn(home.toString()),
    };
  }

  #mac(payload: Uint8Array, subject: string): Uint8Array {
    return createHmac('sha256', this.#key).update(payload).update(subject).digest();
  }
}

function memberIn(home: string): Pick<ClusterMember, 'incarnation' | 'url'> {
  const [incarnation = '', url = ''] = home.split('\n');
  return { incarnation, url };
}

export function invalidBaton(): SessionError {
  return new SessionError(
    'BATON_INVALID',
    'the baton does not identify a stream of this client',
    'send a request without a baton to open a new stream, and retry the transaction',
  );
}
