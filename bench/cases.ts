/** Applies --cases. An entry is the name of a case, or the part before or after its slash. */
import { TidemarkError } from '../src/base/errors.ts';

/** Keeps the order of `all`. */
export function chooseByName<T extends { readonly name: string }>(
  all: readonly T[],
  wanted: readonly string[] | undefined,
): readonly T[] {
  const named = (entry: string): T[] => {
    const found = all.filter(({ name }) => name === entry || name.split('/').includes(entry));
    if (found.length > 0) return found;
    throw new TidemarkError('BAD_REQUEST', `--cases: there is no case '${entry}'`, {
      nextStep: `Choose from these, or give one half of a name: ${all.map(({ name }) => name).join(', ')}.`,
    });
  };
  const chosen = wanted?.flatMap(named) ?? all;
  return all.filter((each) => chosen.includes(each));
}
