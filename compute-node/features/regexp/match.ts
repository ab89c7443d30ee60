/**
 * Runs a compiled pattern on all of its paths at once. It visits each instruction at most once for each
 * character, so its time is linear in the text.
 */
import { END, foldCase, type Instruction, WORD_RANGES } from './pattern.ts';

/** The character before the first one. */
const START = -1;

/** `text` has no NUL. `spend` receives the number of steps taken, and may throw to stop the search. */
export function isMatch(
  program: readonly Instruction[],
  text: string,
  ignoresCase: boolean,
  spend: (steps: number) => void,
): boolean {
  /** For each instruction, the position after the character at which it was last visited. */
  const visitedAt = new Uint32Array(program.length);
  let pending = [0];
  let following: number[] = [];
  let previous = START;
  spend(program.length);
  for (let at = 0; pending.length > 0 && previous !== END;) {
    const original = text.codePointAt(at) ?? END;
    const code = ignoresCase ? foldCase(original) : original;
    at += code > 0xffff ? 2 : 1;
    let steps = 0;
    for (let address = pending.pop(); address !== undefined; address = pending.pop()) {
      const instruction = program[address];
      if (instruction === undefined || visitedAt[address] === at) continue;
      visitedAt[address] = at;
      steps += 1;
      switch (instruction.kind) {
        case 'set': {
          const { ranges, isNegated } = instruction;
          steps += ranges.length >> 3;
          if (isNegated ? code !== END && !contains(ranges, code) : contains(ranges, code))
            following.push(address + 1);
          break;
        }
        case 'skip':
          following.push(address);
          pending.push(address + 1);
          break;
        case 'start':
          if (previous === START) pending.push(address + 1);
          break;
        case 'boundary':
          if (contains(WORD_RANGES, code) !== contains(WORD_RANGES, previous)) pending.push(address + 1);
          break;
        case 'fork':
          pending.push(address + 1, address + instruction.offset);
          break;
        case 'jump':
          pending.push(address + instruction.offset);
          break;
        case 'accept':
          return true;
        default:
          instruction satisfies never;
      }
    }
    spend(steps);
    [pending, following] = [following, pending];
    previous = code;
  }
  return acceptsAtOnce(program, pending);
}

/** After `$` has consumed the end of the text, a path can only leave its alternatives. */
function acceptsAtOnce(program: readonly Instruction[], addresses: readonly number[]): boolean {
  const reached = new Set(addresses);
  for (const address of reached) {
    const instruction = program[address];
    if (instruction?.kind === 'accept') return true;
    if (instruction?.kind === 'jump') reached.add(address + instruction.offset);
  }
  return false;
}

function contains(ranges: readonly number[], code: number): boolean {
  for (let i = 0; i < ranges.length; i += 2)
    if (code >= (ranges[i] as number) && code <= (ranges[i + 1] as number)) return true;
  return false;
}
