/** A browser's storage can be full or disabled, and then even naming it throws. */
type Area = 'sessionStorage' | 'localStorage';

export function keysIn(area: Area): readonly string[] {
  try {
    return Object.keys(globalThis[area]);
  } catch {
    return [];
  }
}

export function load(area: Area, key: string): unknown {
  try {
    return JSON.parse(globalThis[area].getItem(key) ?? 'null');
  } catch {
    return null;
  }
}

export function save(area: Area, key: string, value: unknown): boolean {
  try {
    // An older value must not return after a reload if this one does not fit.
    globalThis[area].removeItem(key);
    if (value !== null) globalThis[area].setItem(key, JSON.stringify(value));
    return true;
  } catch {
    return false;
  }
}
