/** The encodings of `crypto_encode` and `crypto_decode`: those of RFC 4648, Ascii85, and percent-encoding. */
import { FunctionError, type ResultBuffer } from './call.ts';

/** Both take a byte string. */
export interface ByteEncoding {
  encode(bytes: string, output: ResultBuffer): void;
  decode(text: string, output: ResultBuffer): void;
}

const LETTERS = 'ABCDEFGHIJKLMNOPQRSTUVWXYZ';
/** Unlike Base32, Base64 must have its padding. */
const BASE64_GROUP = 4;
const FIRST_DIGIT_85 = 33;

function invalid(): FunctionError {
  return new FunctionError('the text is not valid in that encoding');
}

/** Each digit stands for a fixed number of bits, and `=` fills the last group of `groupLength` digits. */
function ofAlphabet(alphabet: string, groupLength: number): ByteEncoding {
  const width = Math.log2(alphabet.length);
  return {
    encode(bytes, output) {
      const digits = Math.ceil((8 * bytes.length) / width);
      for (let bit = 0; bit < 8 * bytes.length; bit += width) {
        const pair = (bytes.charCodeAt(bit >>> 3) << 8) | bytes.charCodeAt((bit >>> 3) + 1);
        output.addByte(alphabet.charCodeAt((pair >> (16 - width - (bit & 7))) % alphabet.length));
      }
      output.add('=', (groupLength - (digits % groupLength)) % groupLength);
    },
    decode(text, output) {
      if (groupLength === BASE64_GROUP && text.length % groupLength !== 0) throw invalid();
      let end = text.length;
      while (groupLength > 2 && text[end - 1] === '=') end -= 1;
      let [pending, bits] = [0, 0];
      for (let at = 0; at < end; at += 1) {
        const digit = alphabet.indexOf(text.charAt(at));
        if (digit < 0) throw invalid();
        pending = (pending << width) | digit;
        bits += width;
        if (bits < 8) continue;
        bits -= 8;
        output.addByte(pending >> bits);
        pending %= 1 << bits;
      }
      if (bits >= width) throw invalid();
    },
  };
}

const hex = ofAlphabet('0123456789abcdef', 2);

const ascii85: ByteEncoding = {
  encode(bytes, output) {
    for (let at = 0; at < bytes.length; at += 4) {
      const group = bytes.slice(at, at + 4);
      const value = Buffer.from(group.padEnd(4, '\0'), 'latin1').readUInt32BE();
      if (value === 0 && group.length === 4) output.add('z');
      else
        for (let i = 0; i <= group.length; i += 1)
          output.addByte(FIRST_DIGIT_85 + (Math.floor(value / 85 ** (4 - i)) % 85));
    }
  },
  decode(text, output) {
    for (let at = 0; at < text.length; at += text[at] === 'z' ? 1 : 5) {
      const group = text[at] === 'z' ? '!!!!!' : text.slice(at, at + 5);
      let value = 0;
      for (const digit of group.padEnd(5, 'u')) value = 85 * value + digit.charCodeAt(0) - FIRST_DIGIT_85;
      if (!/^[!-u]{2,}$/.test(group) || value >= 2 ** 32) throw invalid();
      for (let i = 1; i < group.length; i += 1) output.addByte(value >>> (32 - 8 * i));
    }
  },
};

const percent: ByteEncoding = {
  encode(bytes, output) {
    for (const byte of bytes) {
      if (/[\w.~-]/.test(byte)) output.addByte(byte.charCodeAt(0));
      else output.add(`%${byte.charCodeAt(0).toString(16).toUpperCase().padStart(2, '0')}`);
    }
  },
  decode(text, output) {
    for (let at = 0; at < text.length; at += text[at] === '%' ? 3 : 1) {
      if (text[at] !== '%') output.addByte(text[at] === '+' ? 0x20 : text.charCodeAt(at));
      else if (at + 2 < text.length) hex.decode(text.slice(at + 1, at + 3).toLowerCase(), output);
      else throw invalid();
    }
  },
};

export const ENCODINGS: Readonly<Record<string, ByteEncoding>> = {
  base32: ofAlphabet(`${LETTERS}234567`, 8),
  base64: ofAlphabet(`${LETTERS}${LETTERS.toLowerCase()}0123456789+/`, BASE64_GROUP),
  base85: ascii85,
  hex: {
    encode: hex.encode,
    decode: (text, output) => hex.decode(text.toLowerCase(), output),
  },
  url: percent,
};
