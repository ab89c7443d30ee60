/**
 * Validates the bodies and parameters of Turso's platform API. Whatever Tidemark would not carry out is refused by
 * name, since ignoring it could leave a database empty, unencrypted or open to more clients than intended.
 */
import * as v from 'valibot';
import { VOLUME_NAME_PATTERN } from '../../../src/base/limits.ts';
import { flag, groupName, MIN_MAX_BYTES, oneOf, text } from '../../server/admin/body.ts';
import { blockReason } from '../tenants/restriction-routes.ts';

const UNSUPPORTED = 'is not supported by Tidemark';
const onlyFalse = v.nullish(v.literal(false, UNSUPPORTED));

function only<const Fields extends v.ObjectEntries>(
  fields: Fields,
): v.StrictObjectSchema<Fields, v.ErrorMessage<v.StrictObjectIssue>> {
  return v.strictObject(fields, ({ expected }) => (expected === 'never' ? UNSUPPORTED : 'must be an object'));
}

const SIZE = /^(\d{1,16}(?:\.\d{1,3})?) ?(?:([kmgt])(i)?)?b?$/i;
const SIZES = `must be a size such as "256mb" or "1GiB" of at least ${MIN_MAX_BYTES} bytes, or "0" for no limit`;

/** Returns null for no limit, and NaN for a malformed size. */
function bytesOf(size: string | number): number | null {
  const [, amount, prefix, isBinary] = SIZE.exec(String(size) || '0') ?? [];
  const power = prefix === undefined ? 0 : 'kmgt'.indexOf(prefix.toLowerCase()) + 1;
  return Number(amount) === 0 ? null : Math.round(Number(amount) * (isBinary ? 1_024 : 1_000) ** power);
}

const sizeLimit = v.optional(
  v.pipe(
    v.union([v.string(), v.number()], SIZES),
    v.transform(bytesOf),
    v.check((bytes) => bytes === null || (Number.isSafeInteger(bytes) && bytes >= MIN_MAX_BYTES), SIZES),
  ),
);

const UNIT_SECONDS: Readonly<Record<string, number>> = { w: 604_800, d: 86_400, h: 3_600, m: 60, s: 1 };
const MAX_EXPIRATION_MS = 100 * 365 * 86_400_000;
const EXPIRATIONS = 'must be "never", or a duration such as "2w1d30m" between a second and 100 years';

function millisecondsOf(duration: string): number {
  const parts = [...duration.matchAll(/(\d+)(\D)/g)];
  return 1_000 * parts.reduce((sum, [, amount, unit]) => sum + Number(amount) * UNIT_SECONDS[unit!]!, 0);
}

const expiration = v.pipe(
  v.string(),
  v.regex(/^(?:never|(?:\d{1,10}[wdhms])+)$/, EXPIRATIONS),
  v.transform((duration) => (duration === 'never' ? null : millisecondsOf(duration))),
  v.check((ms) => ms === null || (ms > 0 && ms <= MAX_EXPIRATION_MS), EXPIRATIONS),
);

const seed = only({
  type: v.literal(
    'database',
    'must be "database"; load a dump or a file with `tidemark sql` or `tidemark import`',
  ),
  name: v.pipe(text, v.regex(VOLUME_NAME_PATTERN, 'must be the name of a database')),
  // Other text would be taken for the name of a snapshot.
  timestamp: v.nullish(
    v.pipe(text, v.regex(/^\d{4}-\d\d-\d\d(?:$|[T ]\d\d:)/i, 'must be a time such as 2027-01-31T10:00:00Z')),
  ),
});

export const NEW_DATABASE = only({
  name: text,
  // The empty group is that of a database which has none. A group's id is its name.
  group: v.nullish(v.lazy((input) => (input === '' ? v.literal('') : groupName))),
  group_id: v.nullish(groupName),
  image: v.nullish(v.literal('latest', 'must be "latest"')),
  seed: v.nullish(seed),
  size_limit: sizeLimit,
  is_schema: onlyFalse,
  use_tursodb: onlyFalse,
});

export const CONFIGURATION = only({
  size_limit: sizeLimit,
  block_reads: v.optional(flag),
  block_writes: v.optional(flag),
  block_reason: v.nullish(blockReason),
  delete_protection: v.optional(flag),
  allow_attach: onlyFalse,
});

const noDatabases = v.pipe(v.array(v.unknown(), 'must be a list'), v.empty(UNSUPPORTED));

/** The client always sends an empty list of databases to attach. */
export const TOKEN_BODY = only({
  permissions: v.nullish(only({ read_attach: v.nullish(only({ databases: v.nullish(noDatabases) })) })),
});

export const TOKEN_QUERY = only({
  expiration: v.optional(expiration),
  authorization: v.optional(oneOf(['full-access', 'read-only']), 'full-access'),
});

export const GROUP_FILTER = only({ group: v.optional(groupName) });
export const USAGE_QUERY = only({ from: v.optional(text), to: v.optional(text) });
export const NO_QUERY = only({});
