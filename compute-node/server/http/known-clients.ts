/** Recognizes the clients that can parse a response only in the exact form that libSQL's server gives it. */
import type { IncomingMessage } from 'node:http';
import type { JsonPart } from '../../engine/api.ts';
import type { Encoding } from '../hrana/encoding.ts';
import { JSON_ENCODING } from '../hrana/json-encoding.ts';
import { LongText, type Text } from '../hrana/long-text.ts';

/** This cannot match inside a text, whose quotes are escaped. */
const INFINITY = /(?<="value":)-?1e999/g;

/** Go's JSON parser rejects a whole result for one 1e999. libSQL's server sends null in its place. */
const JSON_FOR_GO: Encoding<Text> = {
  ...JSON_ENCODING,
  answered: (response) => {
    const json = JSON_ENCODING.answered(response);
    return typeof json === 'string'
      ? finiteText(json)
      : new LongText(json.pieces.map(finitePart), json.length);
  },
};

/** DBeaver's JDBC driver sends its own name, or that of its application. */
export function isJdbcDriver({ headers }: IncomingMessage): boolean {
  return /dbeaver|cloudbeaver/i.test(headers['user-agent'] ?? '');
}

export function jsonEncodingFor({ headers }: IncomingMessage): Encoding<Text> {
  return headers['x-libsql-client-version']?.includes('libsql-remote-go-') ? JSON_FOR_GO : JSON_ENCODING;
}

function finiteText(json: string): string {
  return json.replace(INFINITY, (number) => 'null'.padEnd(number.length));
}

/** No part ends inside the object of a REAL. */
function finitePart(part: JsonPart): JsonPart {
  if (typeof part === 'string') return finiteText(part);
  const bytes = Buffer.from(part.buffer, part.byteOffset, part.byteLength);
  return bytes.includes('1e999') ? Buffer.from(finiteText(bytes.toString('latin1')), 'latin1') : part;
}
