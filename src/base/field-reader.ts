/**
 * Reads the fields of a decoded MessagePack array in order, and checks the type and bounds of each. A value
 * that does not match its format exactly is rejected with CORRUPT.
 */
import { TidemarkError } from './errors.ts';

export class FieldReader {
  readonly #what: string;
  readonly #fields: readonly unknown[];
  #at = 0;

  /** `what` names the value in errors. */
  constructor(what: string, value: unknown) {
    if (!Array.isArray(value)) throw new TidemarkError('CORRUPT', `${what}: not an array`);
    this.#what = what;
    this.#fields = value;
  }

  int(name: string, min: number, max: number = Number.MAX_SAFE_INTEGER): number {
    const value = this.#next(name);
    if (typeof value !== 'number' || !Number.isSafeInteger(value) || value < min || value > max) {
      throw this.#corrupt(name, `not an integer from ${min} to ${max}`);
    }
    return value;
  }

  string(name: string, maxChars: number, minChars = 1): string {
    const value = this.#next(name);
    if (typeof value !== 'string' || value.length < minChars || value.length > maxChars) {
      throw this.#corrupt(name, `not a string of ${minChars} to ${maxChars} characters`);
    }
    return value;
  }

  bool(name: string): boolean {
    const value = this.#next(name);
    if (typeof value !== 'boolean') throw this.#corrupt(name, 'not a boolean');
    return value;
  }

  bytes(name: string): Uint8Array {
    const value = this.#next(name);
    if (!(value instanceof Uint8Array)) throw this.#corrupt(name, 'not a byte string');
    return value;
  }

  /** Reads an array field, calling `read` on every element. */
  list<T>(name: string, read: (element: unknown, name: string) => T): T[] {
    const value = this.#next(name);
    if (!Array.isArray(value)) throw this.#corrupt(name, 'not an array');
    return value.map((element, index) => read(element, `${this.#what}, ${name} ${index}`));
  }

  nullable<T>(name: string, read: (element: unknown, name: string) => T): T | null {
    const value = this.#next(name);
    return value === null ? null : read(value, `${this.#what}, ${name}`);
  }

  /** Throws CORRUPT if any field is left unread. */
  end(): void {
    if (this.#at !== this.#fields.length)
      throw this.#corrupt('end', `${this.#fields.length - this.#at} unexpected extra fields`);
  }

  /** Throws CORRUPT unless `condition` holds. Use it for constraints that span fields. */
  check(condition: boolean, problem: string): void {
    if (!condition) throw this.#corrupt('value', problem);
  }

  #next(name: string): unknown {
    if (this.#at >= this.#fields.length) throw this.#corrupt(name, 'missing');
    const value = this.#fields[this.#at];
    this.#at += 1;
    return value;
  }

  #corrupt(name: string, problem: string): TidemarkError {
    return new TidemarkError('CORRUPT', `${this.#what}: ${name}: ${problem}`);
  }
}
