/**
 * The compute nodes of a cluster share a secret. They use it to authenticate each other, and to sign the data
 * that clients carry from one node to another. Any process that can reach the storage nodes can read the
 * secret, but such a process can already read and write all data.
 */
import { TidemarkError } from '../../../src/base/errors.ts';
import type { Random } from '../../../src/env/env.ts';
import { decodeSecret, encodeSecret } from '../../../src/register/codec.ts';
import type { Registers } from './registers.ts';
import type { RegisterMembers } from '../metadata-nodes.ts';

const KEY = 'retention/cluster-secret';
/** Each character carries 5 bits. */
const SECRET_CHARS = 52;

/** Returns a function that reads the secret on first use and caches it. A failed read is not cached. */
export function cachedClusterSecret(
  registers: Pick<Registers, 'change'>,
  members: RegisterMembers,
  random: Random,
): () => Promise<string> {
  let secret: Promise<string> | null = null;
  return () => {
    secret ??= clusterSecret(registers, members, random).catch((error: unknown) => {
      secret = null;
      throw error;
    });
    return secret;
  };
}

/** Returns the secret. The first caller in the cluster creates it. */
async function clusterSecret(
  registers: Pick<Registers, 'change'>,
  members: RegisterMembers,
  random: Random,
): Promise<string> {
  const { content } = await registers.change(KEY, members, (current) =>
    current === null ? encodeSecret(random.id(SECRET_CHARS)) : null,
  );
  if (content.value === null)
    throw new TidemarkError('INTERNAL', 'the secret register is empty after it was created');
  return decodeSecret(content.value);
}
