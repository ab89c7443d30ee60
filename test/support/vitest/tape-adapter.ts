/** Runs tests that are written for tape under Vitest. It has the assertions that abstract-level's suite uses. */
import assert from 'node:assert/strict';
import { it } from 'vitest';

type TapeTest = (t: object) => Promise<void> | void;

/** Declares a test. It fails if an assertion fails, even in a callback, or if their number is not as planned. */
export function tape(name: string, body: TapeTest): void {
  it(name, async () => {
    const failures: unknown[] = [];
    let planned = null as number | null;
    let count = 0;
    let onPlanMet = (): void => {};
    const counted =
      <Args extends unknown[]>(check: (...args: Args) => void) =>
      (...args: Args): void => {
        try {
          check(...args);
        } catch (error) {
          failures.push(error);
        }
        if (++count === planned) onPlanMet();
      };
    await body({
      plan: (assertions: number) => (planned = assertions),
      end: () => {},
      is: counted(assert.equal),
      isNot: counted(assert.notEqual),
      same: counted(assert.deepEqual),
      ok: counted(assert.ok),
      throws: counted(assert.throws),
      doesNotThrow: counted(assert.doesNotThrow),
      pass: counted(() => {}),
      fail: counted(assert.fail),
    });
    if (failures.length === 0 && planned !== null && count < planned)
      await new Promise<void>((resolve) => (onPlanMet = resolve));
    if (failures.length > 0) throw failures[0];
    assert.equal(count, planned ?? count, 'the number of assertions');
  });
}
