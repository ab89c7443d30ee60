import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { readMessage } from '../../../../../compute-node/features/embedded-replicas/server/grpc-web.ts';
import { readExecute } from '../../../../../compute-node/features/embedded-replicas/server/requests.ts';
import { PROXY_ENCODING } from '../../../../../compute-node/features/embedded-replicas/server/results.ts';
import {
  decodeValue,
  encodeValue,
} from '../../../../../compute-node/features/embedded-replicas/server/values.ts';
import { join, MessageWriter } from '../../../../../compute-node/server/hrana/protobuf/writer.ts';
import { executeBody, fieldsOf, framed, messagesOf } from '../../../../support/clients/replica-requests.ts';

const BAD_REQUEST = expect.objectContaining({ code: 'BAD_REQUEST' });
const decode = (body: Buffer) => readExecute(readMessage(body), 4);

/** A request of two steps, of which the second has the condition. */
function withCondition(write: (writer: MessageWriter) => void): Buffer {
  const writer = new MessageWriter().string(1, 'client');
  const statement = (): void => void writer.message(2, () => writer.string(1, 'SELECT 1'));
  const conditional = (): void => {
    writer.message(1, write);
    statement();
  };
  return framed(writer.message(2, () => writer.message(1, statement).message(1, conditional)));
}

describe('values', () => {
  it.each([
    [null, '00000000'],
    [-2n, '01000000feffffffffffffff'],
    [1.5, '02000000000000000000f83f'],
    ['é', '030000000200000000000000c3a9'],
    [Uint8Array.of(0, 255), '04000000020000000000000000ff'],
  ])('%s is %s', (value, hex) => {
    expect(encodeValue(value).toString('hex')).toBe(hex);
    expect(decodeValue(Buffer.from(hex, 'hex'))).toEqual(value);
  });

  it.each([
    '',
    '0000000000',
    '0100000001',
    '030000000100000000000000ff',
    '04000000ffffffffffffffff',
    '05000000',
  ])('refuses %s', (hex) => expect(() => decodeValue(Buffer.from(hex, 'hex'))).toThrow(BAD_REQUEST));
});

describe('requests', () => {
  it('makes each step of a script depend on the one before', () => {
    const { steps } = decode(executeBody('client', ['SELECT ?', 'SELECT 2'], [7n]));
    expect(steps.map(({ condition }) => condition)).toEqual([null, { kind: 'ok', step: 0 }]);
    expect(steps[0]?.statement.args).toEqual([7n]);
  });

  it('reads conditions', () => {
    const body = withCondition((writer) =>
      writer.message(5, () => {
        writer.message(1, () => writer.message(3, () => writer.message(1, () => writer.head(2, 0))));
        writer.message(1, () => writer.head(6, 0));
      }),
    );
    expect(decode(body).steps[1]?.condition).toEqual({
      kind: 'or',
      conds: [{ kind: 'not', cond: { kind: 'error', step: 0 } }, { kind: 'is-autocommit' }],
    });
  });

  const nested = (writer: MessageWriter, depth: number): unknown =>
    depth === 0
      ? writer.head(6, 0)
      : writer.message(3, () => writer.message(1, () => nested(writer, depth - 1)));

  it.each([
    ['no client id', executeBody('', ['SELECT 1'])],
    ['no statement', executeBody('client', [])],
    ['two messages', Buffer.concat([executeBody('a', ['SELECT 1']), executeBody('a', ['SELECT 1'])])],
    ['an empty condition', withCondition(() => {})],
    ['a condition on a later step', withCondition((writer) => writer.message(1, () => writer.uint32(1, 1)))],
    ['a deeply nested condition', withCondition((writer) => nested(writer, 4))],
  ])('refuses %s', (_what, body) => expect(() => decode(body)).toThrow(BAD_REQUEST));

  it('throws nothing but BAD_REQUEST for a damaged message', async () => {
    const whole = executeBody('client', ['SELECT ?, ?, ?', 'COMMIT'], [1n, 'text', Uint8Array.of(1)]);
    const damage = fc.array(fc.tuple(fc.nat(whole.length - 1), fc.nat(255)), { minLength: 1, maxLength: 3 });
    const check = (changes: [number, number][]): void => {
      const body = Buffer.from(whole);
      for (const [at, byte] of changes) body[at] = byte;
      try {
        decode(body);
      } catch (error) {
        expect(error).toEqual(BAD_REQUEST);
      }
    };
    await fc.assert(fc.property(damage, check));
  });
});

describe('responses', () => {
  it('names every parameter, after an empty name', () => {
    const parameters = [{ name: ':a' }, { name: null }];
    const encoded = PROXY_ENCODING.description({
      parameters,
      columns: [],
      isExplain: false,
      isReadonly: true,
    });
    const [description = new Uint8Array()] = messagesOf(join(encoded), 2);
    expect(fieldsOf(description, 2, (reader) => reader.string())).toEqual(['', ':a', '?2']);
  });

  it('gives a skipped step an empty result', () => {
    expect(Buffer.from(join(PROXY_ENCODING.batch([], [], 2))).toString('hex')).toBe('0a0212000a021200');
  });
});
