/** Parses an option that may be given several times into the list of its values. */
export function collect(value: string, earlier: readonly string[] = []): string[] {
  return [...earlier, value];
}
