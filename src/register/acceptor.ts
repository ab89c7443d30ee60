/**
 * Implements the acceptor of a replicated register: single-value Paxos in which each new value has a new
 * version. It follows CASPaxos (Rystsov, "CASPaxos: Replicated State Machines without logs") and the classic
 * acceptor (Lamport, "Paxos Made Simple", section 2.2). The functions are pure: they map a state and a
 * request to a state and a reply.
 *
 * The caller may send a reply only once the returned state is durable. This holds even if the state is
 * unchanged, because the write that produced it may still be in flight.
 *
 * Invariants
 * 1. `promised` never regresses; nothing is promised or accepted below it; acceptedBallot ≤ promised.
 * 2. The pair (acceptedBallot, acceptedVersion), compared in this order, never regresses.
 * 3. Each (ballot, version) has one value: a repeat of the same bytes is accepted, and other bytes never are.
 */
import { FieldReader } from '../base/field-reader.ts';
import { packStrict, unpackStrict } from '../base/strict-msgpack.ts';
import { compareEpochs, type Epoch, formatEpoch, NO_EPOCH, sameEpoch } from '../log/epoch.ts';
import type { RegisterAcceptReply, RegisterPrepareReply } from '../messages/registers.ts';
import { sameBytes } from './bytes.ts';
import { readEpoch } from './fields.ts';

export interface AcceptorState {
  readonly promised: Epoch;
  /** The ballot of the accepted value, or null if nothing has been accepted. */
  readonly acceptedBallot: Epoch | null;
  /** The version of the accepted value, from 1, or 0 if nothing has been accepted. */
  readonly acceptedVersion: number;
  readonly value: Uint8Array;
}

export const EMPTY_ACCEPTOR: AcceptorState = {
  promised: NO_EPOCH,
  acceptedBallot: null,
  acceptedVersion: 0,
  value: new Uint8Array(0),
};

/**
 * Handles a Paxos prepare. The ballot NO_EPOCH makes it a *peek*, which promises nothing and so preempts no
 * proposer. The reply always reports the accepted value and the current promise.
 */
export function prepare(
  state: AcceptorState,
  ballot: Epoch,
): { readonly state: AcceptorState; readonly reply: RegisterPrepareReply } {
  const promised = !sameEpoch(ballot, NO_EPOCH) && compareEpochs(ballot, state.promised) >= 0;
  const after = promised && !sameEpoch(ballot, state.promised) ? { ...state, promised: ballot } : state;
  return {
    state: after,
    reply: {
      promised,
      promisedBallot: sameEpoch(after.promised, NO_EPOCH) ? null : after.promised,
      acceptedBallot: after.acceptedBallot,
      acceptedVersion: after.acceptedVersion,
      acceptedValue: after.value,
      refusal: null,
    },
  };
}

export function accept(
  state: AcceptorState,
  proposal: { readonly ballot: Epoch; readonly version: number; readonly value: Uint8Array },
): { readonly state: AcceptorState; readonly reply: RegisterAcceptReply } {
  const { ballot, version, value } = proposal;
  if (compareEpochs(ballot, NO_EPOCH) <= 0 || !Number.isSafeInteger(version) || version < 1) {
    return refuse(
      state,
      'BAD_REQUEST',
      `ballot ${formatEpoch(ballot)} and version ${version} are not valid for a proposal`,
    );
  }
  if (compareEpochs(ballot, state.promised) < 0) return { state, reply: nack(state) };

  const order = compareAccepted(ballot, version, state);
  if (order < 0) return { state, reply: nack(state) };
  if (order === 0) {
    if (sameBytes(value, state.value)) return { state, reply: { ...nack(state), accepted: true } };
    return refuse(
      state,
      'CORRUPT',
      `ballot ${formatEpoch(ballot)} version ${version} was proposed with two different values`,
    );
  }
  const after: AcceptorState = {
    promised: ballot,
    acceptedBallot: ballot,
    acceptedVersion: version,
    value: new Uint8Array(value),
  };
  return { state: after, reply: { ...nack(after), accepted: true } };
}

/** Encodes the acceptor for the node's hard state. The journal adds the checksum. */
export function encodeAcceptor(state: AcceptorState): Uint8Array {
  const { promised, acceptedBallot, acceptedVersion, value } = state;
  return packStrict([
    promised.number,
    promised.writerId,
    acceptedBallot === null ? null : [acceptedBallot.number, acceptedBallot.writerId],
    acceptedVersion,
    value,
  ]);
}

export function decodeAcceptor(bytes: Uint8Array): AcceptorState {
  const fields = new FieldReader('register state', unpackStrict(bytes));
  const promised = readEpoch(fields);
  const state: AcceptorState = {
    promised,
    acceptedBallot: fields.nullable('accepted ballot', (element, what) => {
      const ballot = new FieldReader(what, element);
      const epoch = readEpoch(ballot);
      ballot.end();
      return sameEpoch(epoch, promised) ? promised : epoch;
    }),
    acceptedVersion: fields.int('accepted version', 0),
    value: new Uint8Array(fields.bytes('value')),
  };
  fields.end();
  fields.check(
    (state.acceptedBallot === null) === (state.acceptedVersion === 0),
    'accepted ballot and version are inconsistent',
  );
  fields.check(
    state.acceptedBallot === null || compareEpochs(state.acceptedBallot, state.promised) <= 0,
    'accepted ballot is above the promise',
  );
  return state;
}

function compareAccepted(ballot: Epoch, version: number, state: AcceptorState): number {
  if (state.acceptedBallot === null) return 1;
  const byBallot = compareEpochs(ballot, state.acceptedBallot);
  return byBallot !== 0 ? byBallot : version - state.acceptedVersion;
}

function nack(state: AcceptorState): RegisterAcceptReply {
  return {
    accepted: false,
    promisedBallot: sameEpoch(state.promised, NO_EPOCH) ? null : state.promised,
    refusal: null,
  };
}

function refuse(
  state: AcceptorState,
  code: 'BAD_REQUEST' | 'CORRUPT',
  message: string,
): { readonly state: AcceptorState; readonly reply: RegisterAcceptReply } {
  return { state, reply: { ...nack(state), refusal: { code, message, promised: null } } };
}
