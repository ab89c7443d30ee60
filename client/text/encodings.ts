/**
 * Looks up text encodings by their common names. The platform's TextDecoder supports most of them. This file
 * has tables for the DOS code pages, which the Windows command line and Excel's "CSV (MS-DOS)" write.
 */
import { TidemarkError } from '../../src/base/errors.ts';
import { latin1Text } from './bytes.ts';

export interface Encoding {
  /** The name used in messages and by `--encoding`. */
  readonly name: string;
  /** The name that iconv uses. */
  readonly iconvName: string;
  /** Returns a decoder that throws on bytes that are invalid in this encoding. */
  decoder(): Decoder;
}

export interface Decoder {
  /** Decodes a chunk. If `isLast` is true, no more bytes follow and an incomplete character is an error. */
  decode(bytes: Uint8Array, isLast: boolean): string;
}

/**
 * The characters for bytes 80 to FF, with U+FFFD for unassigned bytes. Windows-1252 is included because some
 * Node.js releases decode it as ISO-8859-1, which has control characters for "€" and typographic quotes.
 */
const PAGES: Readonly<Record<string, string>> = {
  'windows-1252': `€\ufffd‚ƒ„…†‡ˆ‰Š‹Œ\ufffdŽ\ufffd\ufffd‘’“”•–—˜™š›œ\ufffdžŸ${latin1Beyond(0xa0)}`,
  cp437:
    'ÇüéâäàåçêëèïîìÄÅÉæÆôöòûùÿÖÜ¢£¥₧ƒáíóúñÑªº¿⌐¬½¼¡«»░▒▓│┤╡╢╖╕╣║╗╝╜╛┐└┴┬├─┼╞╟╚╔╩╦╠═╬╧╨╤╥╙╘╒╓╫╪┘┌█▄▌▐▀αßΓπΣσµτΦΘΩδ∞φε∩≡±≥≤⌠⌡÷≈°∙·√ⁿ²■\u00a0',
  cp850:
    'ÇüéâäàåçêëèïîìÄÅÉæÆôöòûùÿÖÜø£Ø×ƒáíóúñÑªº¿®¬½¼¡«»░▒▓│┤ÁÂÀ©╣║╗╝¢¥┐└┴┬├─┼ãÃ╚╔╩╦╠═╬¤ðÐÊËÈıÍÎÏ┘┌█▄¦Ì▀ÓßÔÒõÕµþÞÚÛÙýÝ¯´\u00ad±‗¾¶§÷¸°¨·¹³²■\u00a0',
  cp852:
    'ÇüéâäůćçłëŐőîŹÄĆÉĹĺôöĽľŚśÖÜŤťŁ×čáíóúĄąŽžĘę¬źČş«»░▒▓│┤ÁÂĚŞ╣║╗╝Żż┐└┴┬├─┼Ăă╚╔╩╦╠═╬¤đĐĎËďŇÍÎě┘┌█▄ŢŮ▀ÓßÔŃńňŠšŔÚŕŰýÝţ´\u00ad˝˛ˇ˘§÷¸°¨˙űŘř■\u00a0',
};

/** Names that Python, Java and Windows use but TextDecoder does not know. */
const ALIASES: Readonly<Record<string, string>> = {
  ansi: 'windows-1252',
  cp1252: 'windows-1252',
  cp932: 'shift_jis',
  cp936: 'gbk',
  cp949: 'euc-kr',
  cp950: 'big5',
  cp65001: 'utf-8',
  'latin-1': 'windows-1252',
  'mac-roman': 'macintosh',
  macroman: 'macintosh',
  utf16: 'utf-16le',
  'utf-16-le': 'utf-16le',
  'utf-16-be': 'utf-16be',
};

/** The iconv names that differ from TextDecoder's. */
const ICONV_NAMES: Readonly<Record<string, string>> = {
  shift_jis: 'CP932',
  'euc-kr': 'CP949',
  big5: 'CP950',
  ibm866: 'CP866',
  'x-mac-cyrillic': 'MAC-CYRILLIC',
};

/** The most common encodings, for help and error messages. */
const COMMON_ENCODINGS =
  'windows-1252, windows-1250, windows-1251, cp850, shift_jis, gb18030, big5, euc-kr, utf-16le';

export function encodingNamed(requested: string): Encoding {
  const plain = requested
    .trim()
    .toLowerCase()
    .replaceAll('_', '-')
    .replace(/^(?:ibm|dos)-?(?=\d)/, 'cp');
  const name =
    plain in PAGES ? plain : (platformName(ALIASES[plain] ?? requested.trim()) ?? platformName(plain));
  if (name !== null) {
    const page = PAGES[name];
    return {
      name,
      iconvName: ICONV_NAMES[name] ?? name.toUpperCase(),
      decoder: () => (page === undefined ? new PlatformDecoder(name) : new PageDecoder(page)),
    };
  }
  throw new TidemarkError('BAD_REQUEST', `"${requested}" is not a supported encoding`, {
    nextStep: `Supported encodings include ${COMMON_ENCODINGS}.`,
  });
}

function platformName(label: string): string | null {
  try {
    return new TextDecoder(label).encoding;
  } catch {
    return null;
  }
}

const WITHOUT_CHARACTER = 'a byte is not valid in this encoding';

/**
 * The standard maps unassigned bytes to these control characters, so they indicate that the text is in
 * another encoding.
 */
const UNDEFINED = /[\u0080-\u0084\u0086-\u009f]/;

class PlatformDecoder implements Decoder {
  readonly #decoder: InstanceType<typeof TextDecoder>;
  readonly #isUnicode: boolean;

  constructor(name: string) {
    this.#decoder = new TextDecoder(name, { fatal: true, ignoreBOM: true });
    this.#isUnicode = name.startsWith('utf-') || name === 'gb18030';
  }

  decode(bytes: Uint8Array, isLast: boolean): string {
    const text = this.#decoder.decode(bytes, { stream: !isLast });
    if (!this.#isUnicode && UNDEFINED.test(text)) throw new TypeError(WITHOUT_CHARACTER);
    return text;
  }
}

function latin1Beyond(first: number): string {
  return String.fromCharCode(...Array.from({ length: 0x100 - first }, (_, i) => first + i));
}

class PageDecoder implements Decoder {
  readonly #characters: string;

  constructor(characters: string) {
    this.#characters = characters;
  }

  decode(bytes: Uint8Array): string {
    return latin1Text(bytes).replace(/[\u0080-\u00ff]/g, (byte) => {
      const char = this.#characters[byte.charCodeAt(0) - 0x80]!;
      if (char === '\ufffd') throw new TypeError(WITHOUT_CHARACTER);
      return char;
    });
  }
}
