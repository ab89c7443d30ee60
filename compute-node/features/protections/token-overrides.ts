/**
 * Lets each override of tokens act once. A supervisor repeats a process's flags after every crash and reboot, and would
 * open a cluster that has been secured since. Nothing tells such a start from an operator's, so the overrides are numbered.
 */
import { badRequest, isTidemarkError } from '../../../src/base/errors.ts';
import {
  decodeLastOverride,
  encodeLastOverride,
  LAST_OVERRIDE_KEY,
  type Protections,
  type RequiredTokens,
  tokenOverrideIn,
} from '../../../src/register/protections.ts';
import type { ProtectionsOptions } from './own-settings.ts';

type Start = Pick<ProtectionsOptions, 'directory' | 'overridden'>;

/** Rejects with BAD_REQUEST if the start would weaken the tokens with an override that an earlier start has had. */
export async function refuseUsedOverride(
  { directory, overridden = [] }: Start,
  before: Protections,
  after: Protections,
): Promise<void> {
  if (!isWeaker(after.tokens, before.tokens)) return;
  const { value } = await directory.registers.read(LAST_OVERRIDE_KEY, directory.metadata);
  const last = decodeLastOverride(value);
  if (tokenOverrideIn(overridden) > last) return;
  throw badRequest('the cluster requires tokens, and an earlier start has used up this override of them', {
    nextStep: `Remove --override-protection. To override the tokens again, start once with --override-protection tokens:${last + 1}.`,
  });
}

/**
 * A start uses up its override even if that has changed nothing, because its supervisor still has the flag. Returns false
 * if the storage nodes could not record that.
 */
export async function useUpOverride({ directory, overridden = [] }: Start): Promise<boolean> {
  const number = tokenOverrideIn(overridden);
  if (number === 0) return true;
  try {
    await directory.registers.change(LAST_OVERRIDE_KEY, directory.metadata, (bytes) =>
      decodeLastOverride(bytes) < number ? encodeLastOverride(number) : null,
    );
    return true;
  } catch (error) {
    // A cluster that has no room must still start, so that volumes can be dropped.
    if (!isTidemarkError(error)) throw error;
    return false;
  }
}

function isWeaker(tokens: RequiredTokens | null, than: RequiredTokens | null): boolean {
  if (than === null) return false;
  if (tokens === null) return true;
  return (['audience', 'issuer'] as const).some((claim) => tokens[claim] === '' && than[claim] !== '');
}
