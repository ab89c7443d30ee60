/** The module `math`. SQLite has all of its functions, so only their prefixed names are new. */
import { type Definition, scalar } from './call.ts';

const NAMES_BY_COUNT = [
  'pi',
  'acos acosh asin asinh atan atanh ceil cos cosh degrees exp floor ln log log10 log2 radians round sin sinh sqrt tan tanh trunc',
  'atan2 log mod pow round',
];

export const MATH: readonly Definition[] = NAMES_BY_COUNT.flatMap((names, count) =>
  names.split(' ').map((name) => {
    const positions = [0, 1].slice(0, count);
    const expression = `${name}(${positions.map(() => '?').join()})`;
    return scalar(`math_${name}`, [count], (call) =>
      call.caller.builtIns.evaluate(
        expression,
        positions.map((at) => call.value(at)),
      ),
    );
  }),
);
