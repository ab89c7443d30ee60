/**
 * The text of an invitation: a prefix, and then in base64url the pin, the secret, the inviter's address and a checksum. The
 * checksum tells a slip in copying from a server that does not match.
 */
import { hash, randomBytes } from 'node:crypto';
import { crc32 } from 'node:zlib';
import { badRequest } from '../../../src/base/errors.ts';
import { formatHostPort, parseHostPort } from '../../../src/register/node-list.ts';
import type { Address } from './roster.ts';

const PREFIX = 'tm1_';
const PIN_PREFIX = 'sha256:';
const PIN_BYTES = 32;
const SECRET_BYTES = 16;
const CHECKSUM_BYTES = 4;

export interface Invitation {
  readonly inviter: Address;
  readonly pin: string;
  /** In hexadecimal. */
  readonly secret: string;
}

export function newSecret(): string {
  return randomBytes(SECRET_BYTES).toString('hex');
}

/** Returns the id under which an invitation is stored. It reveals nothing about the secret. */
export function invitationId(secret: string): string {
  return hash('sha256', secret);
}

export function formatInvitation({ inviter, pin, secret }: Invitation): string {
  const content = Buffer.concat([
    Buffer.from(pin.slice(PIN_PREFIX.length) + secret, 'hex'),
    Buffer.from(formatHostPort(inviter)),
  ]);
  return PREFIX + Buffer.concat([content, checksumOf(content)]).toString('base64url');
}

/** Ignores the line breaks that a terminal or a mail program adds. Throws BAD_REQUEST, which never quotes the text. */
export function parseInvitation(given: string): Invitation {
  const text = given.replaceAll(/\s/g, '');
  const bytes = Buffer.from(text.slice(PREFIX.length), 'base64url');
  const content = bytes.subarray(0, -CHECKSUM_BYTES);
  const addressAt = PIN_BYTES + SECRET_BYTES;
  const isWhole =
    text === PREFIX + bytes.toString('base64url') &&
    content.length > addressAt &&
    checksumOf(content).equals(bytes.subarray(-CHECKSUM_BYTES));
  if (!isWhole) {
    throw badRequest('the invitation is mistyped or incomplete', {
      nextStep: `Copy it again; it begins with ${PREFIX}. \`tidemark invite\` on a machine of the cluster prints a new one.`,
    });
  }
  return {
    pin: PIN_PREFIX + content.toString('hex', 0, PIN_BYTES),
    secret: content.toString('hex', PIN_BYTES, addressAt),
    inviter: parseHostPort(content.toString('utf8', addressAt)),
  };
}

function checksumOf(content: Uint8Array): Buffer {
  const checksum = Buffer.alloc(CHECKSUM_BYTES);
  checksum.writeUInt32BE(crc32(content));
  return checksum;
}
