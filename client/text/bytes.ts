/** Byte helpers that do not need Node.js, because the console decodes uploaded files with the same code. */
const DECODER = new TextDecoder('utf-8', { ignoreBOM: true });
const ENCODER = new TextEncoder();
const LATIN1_CHUNK = 8_192;

/** Returns null if the bytes are not valid UTF-8. */
export function utf8Text(bytes: Uint8Array): string | null {
  const text = DECODER.decode(bytes);
  if (!text.includes('\ufffd')) return text;
  // The replacement character may also be part of valid text.
  const again = ENCODER.encode(text);
  return again.length === bytes.length && again.every((byte, i) => byte === bytes[i]) ? text : null;
}

export function isUtf8(bytes: Uint8Array): boolean {
  return utf8Text(bytes) !== null;
}

/** Returns one character per byte. */
export function latin1Text(bytes: Uint8Array): string {
  let text = '';
  for (let at = 0; at < bytes.length; at += LATIN1_CHUNK)
    text += Reflect.apply(String.fromCharCode, null, bytes.subarray(at, at + LATIN1_CHUNK));
  return text;
}

export function latin1Bytes(text: string): Uint8Array {
  return Uint8Array.from(text, (char) => char.charCodeAt(0));
}

export function concatBytes(first: Uint8Array, second: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(first.length + second.length);
  bytes.set(first);
  bytes.set(second, first.length);
  return bytes;
}
