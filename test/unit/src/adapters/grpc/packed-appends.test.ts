import { expect, it } from 'vitest';
import { packAppends, packReplies, unpack } from '../../../../../src/adapters/grpc/packed-appends.ts';
import { methodDefinition } from '../../../../../src/adapters/grpc/wire.ts';
import { TidemarkError } from '../../../../../src/base/errors.ts';
import { appendReply, appendRequest } from '../../../../contract/transport/transport-suite.ts';

const LSNS = [1, 2 ** 32, Number.MAX_SAFE_INTEGER];
const request = appendRequest(1, Uint8Array.of(1));
const reply = appendReply(1);
const requests = LSNS.map((lsn, i) => appendRequest(lsn, new Uint8Array(i).fill(7)));
const replies = LSNS.map((lsn, i) => ({ ...appendReply(lsn), hydrated: i > 0 }));

it('returns what was packed, also if the nodes of a train get different appends', () => {
  for (const others of [requests, requests.toReversed(), requests.slice(1)])
    expect(unpack(request, packAppends(request, others)!)).toEqual(others);
  expect(unpack(reply, packReplies(reply, replies)!)).toEqual(replies);
});

it('packs nothing that would lose a field', () => {
  expect(packAppends(request, [{ ...request, recovery: true }])).toBeNull();
  expect(packAppends(request, [{ ...request, clusterId: 'other' }])).toBeNull();
  expect(packReplies(reply, [{ ...reply, incarnation: 'other' }])).toBeNull();
  expect(
    packReplies(reply, [{ ...reply, refusal: { code: 'BEHIND', message: '', promised: null } }]),
  ).toBeNull();
});

it('turns damaged bytes into an error, or into messages that Protobuf would deliver too', () => {
  const { requestSerialize, requestDeserialize, responseSerialize, responseDeserialize } =
    methodDefinition('append');
  for (const [first, packed, resend] of [
    [request, packAppends(request, requests)!, (one: object) => requestDeserialize(requestSerialize(one))],
    [reply, packReplies(reply, replies)!, (one: object) => responseDeserialize(responseSerialize(one))],
  ] as const) {
    for (let at = 0; at < packed.length; at += 1) {
      expect(unpack(first, packed.subarray(0, at))).toEqual([expect.any(TidemarkError)]);
      for (const byte of [0x00, 0x2f, 0x91, 0xc0, 0xff]) {
        const messages = unpack(first, packed.with(at, byte)).filter(
          (one) => !(one instanceof TidemarkError),
        );
        for (const message of messages) expect(resend(message)).not.toBeInstanceOf(TidemarkError);
      }
    }
  }
});
