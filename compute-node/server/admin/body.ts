/**
 * Validates the JSON bodies of admin requests. A schema's message continues a sentence that begins with the field's
 * name.
 */
import * as v from 'valibot';
import { badRequest } from '../../../src/base/errors.ts';
import { KIB, VOLUME_NAME_PATTERN } from '../../../src/base/limits.ts';
import { refuseUnknown } from '../../../src/base/unknown-names.ts';
import { MAX_ORGANIZATION_CHARS } from '../../../src/register/tenant.ts';
import type { JsonObject } from '../hrana/json-read.ts';

/** A non-empty string. JSON can express a lone surrogate, which UTF-8 cannot encode. */
export const text: v.GenericSchema<string> = v.pipe(
  v.string('must be a string'),
  v.nonEmpty('must not be empty'),
  v.check((value) => value.isWellFormed(), 'must not contain half of a surrogate pair'),
);

export const groupName: v.GenericSchema<string> = v.pipe(
  text,
  v.regex(VOLUME_NAME_PATTERN, 'must have 1 to 63 lower-case letters, digits and hyphens'),
);

export const organizationName: v.GenericSchema<string> = v.pipe(
  text,
  v.maxLength(MAX_ORGANIZATION_CHARS, `must have at most ${MAX_ORGANIZATION_CHARS} characters`),
);

/** A list of strings that is empty if it is absent or null. */
export const texts = v.nullish(v.array(text, 'must be a list of strings'), []);

/** A value such as "true" is refused: read as false, it would turn a dry run into a real one. */
export const flag: v.GenericSchema<boolean> = v.boolean('must be true or false');

/** A flag that is false if it is absent or null. */
export const offByDefault = v.nullish(flag, false);

const COUNT = 'must be a whole number, at least 0';

export const count: v.GenericSchema<number> = v.pipe(
  v.number(COUNT),
  v.safeInteger(COUNT),
  v.minValue(0, COUNT),
);

export const MIN_MAX_BYTES = 64 * KIB;
const BYTES = `must be a whole number of bytes, at least ${MIN_MAX_BYTES}, or null for no limit`;

export const maxSize = v.nullish(
  v.pipe(v.number(BYTES), v.safeInteger(BYTES), v.minValue(MIN_MAX_BYTES, BYTES)),
);

export function oneOf<const Option extends string>(options: readonly Option[]): v.GenericSchema<Option> {
  return v.picklist(options, `must be one of ${options.map((option) => `"${option}"`).join(', ')}`);
}

/** Returns a field of a body that is not validated yet. A dot separates the names of nested fields. */
export function fieldOf(body: unknown, path: string): unknown {
  return path.split('.').reduce((value, name) => (value as JsonObject | null | undefined)?.[name], body);
}

/** The parts of a schema that describe nested values. */
interface Nesting {
  readonly type: string;
  readonly entries?: Readonly<Record<string, Nesting>>;
  readonly item?: Nesting;
  readonly wrapped?: Nesting;
  readonly getter?: (value: unknown) => Nesting;
}

/** Throws BAD_REQUEST for a field that a `v.object` would drop silently, at any depth. */
export function refuseUnknownFields(schema: Nesting, value: unknown, path: readonly string[] = []): void {
  if (typeof value !== 'object' || value === null) return;
  const { type, entries, item, wrapped = schema.getter?.(value) } = schema;
  if (wrapped !== undefined) refuseUnknownFields(wrapped, value, path);
  if (type === 'object' && !Array.isArray(value)) {
    const owner = path.length === 0 ? 'the request body' : `"${path.join('.')}"`;
    refuseUnknown(Object.keys(value), Object.keys(entries ?? {}), `${owner} has no field`);
  }
  for (const [key, inner] of Object.entries(value)) {
    const nested = item ?? entries?.[key];
    if (nested !== undefined) refuseUnknownFields(nested, inner, [...path, key]);
  }
}

/** Returns the validated body. Throws BAD_REQUEST with a message that names the first invalid field. */
export function parseBody(schema: v.GenericSchema, json: JsonObject): unknown {
  const result = v.safeParse(schema, json, { abortEarly: true, message: 'has an invalid value' });
  if (result.success) return result.output;
  const [issue] = result.issues;
  const field = v.getDotPath(issue);
  if (field === null) throw badRequest(`the request body ${issue.message}`);
  throw badRequest(
    `"${field}" ${issue.input === undefined ? 'is required in the request body' : issue.message}`,
  );
}
