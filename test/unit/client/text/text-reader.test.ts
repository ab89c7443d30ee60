/**
 * Text is read if its encoding is certain, and is otherwise refused with the likely encoding's name.
 * Characters are never replaced.
 */
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { type Encoding, encodingNamed } from '../../../../client/text/encodings.ts';
import { TextReader } from '../../../../client/text/text-reader.ts';

function read(
  bytes: Uint8Array,
  { step = bytes.length || 1, encoding = null as Encoding | null } = {},
): string {
  const reader = new TextReader({ name: 'a file.sql', path: 'a file.sql', encoding, takesEncoding: true });
  let text = '';
  for (let at = 0; at < bytes.length; at += step) text += reader.push(bytes.subarray(at, at + step));
  return text + reader.end();
}

const utf16be = (text: string): Buffer => Buffer.from(text, 'utf16le').swap16();
const text = fc.string({ unit: 'binary', maxLength: 40 });
const steps = fc.integer({ min: 1, max: 9 });

describe('recognised text', () => {
  it('is UTF-8 with and without a BOM, in chunks of any size', () => {
    fc.assert(
      fc.property(text, steps, fc.boolean(), (value, step, isMarked) => {
        fc.pre(!value.startsWith('\ufeff') && !value.includes('\0'));
        const bytes = Buffer.from(`${isMarked ? '\ufeff' : ''}${value}`);
        expect(read(bytes, { step })).toBe(value);
      }),
    );
  });

  it('is UTF-16 with a BOM, in either byte order', () => {
    fc.assert(
      fc.property(text, steps, (value, step) => {
        fc.pre(!value.startsWith('\0')); // After the BOM, a NUL would make it UTF-32's BOM.
        expect(read(Buffer.from(`\ufeff${value}`, 'utf16le'), { step })).toBe(value);
        expect(read(utf16be(`\ufeff${value}`), { step })).toBe(value);
      }),
      { examples: [['', 1]] },
    );
  });

  it('is UTF-16 without a BOM, where it cannot be anything else', () => {
    const script = "SELECT 'Zürich', '東京';\r\nSELECT 2;\r\n";
    expect(read(Buffer.from(script, 'utf16le'))).toBe(script);
    expect(read(utf16be(script))).toBe(script);
  });

  it('keeps a NUL in UTF-8 text', () => {
    for (const value of ['a\0b\n', 'a,b\n\0,\0\n', '\0\0\0\0', 'ab\n\0\0c\n'])
      expect(read(Buffer.from(value))).toBe(value);
  });
});

describe('other text', () => {
  const refusal = (bytes: Uint8Array): { message: string; nextStep: string } => {
    try {
      read(bytes);
    } catch (error) {
      return error as { message: string; nextStep: string };
    }
    throw new Error('it was read');
  };

  it('is refused with the line, the likely encoding, and how to read it', () => {
    const { message, nextStep } = refusal(Buffer.from('-- Städte\nJörg', 'latin1'));
    expect(message).toBe(
      'a file.sql is not UTF-8 text: line 1 has the byte E4, in windows-1252 it reads "Städte"',
    );
    expect(nextStep).toBe(
      "Specify the encoding with --encoding windows-1252, or convert the text: iconv -f WINDOWS-1252 -t UTF-8 'a file.sql' > 'a file-utf8.sql'",
    );
  });

  it.each([
    ['windows-1250', '\xa3ukasz, Gda\xf1sk', 'Łukasz'],
    ['windows-1251', '\xcf\xe5\xf2\xe5\xf0\xe1\xf3\xf0\xe3', 'Петербург'],
    ['shift_jis', '\x83\x88\x83\x52\x83\x6e\x83\x7d', 'ヨコハマ'],
    ['gb18030', '\xd0\xd5\xc3\xfb, \xb1\xb1\xbe\xa9', '姓名'],
    ['euc-kr', '\xb1\xe8\xb9\xce\xc1\xd8', '김민준'],
    ['koi8-r', '\xf0\xc5\xd4\xc5\xd2\xc2\xd5\xd2\xc7', 'Петербург'],
    ['cp850', 'Z\x81rich, Fran\x87oise', 'Françoise'],
    ['macintosh', 'Z\x9frich, Fran\x8doise', 'Françoise'],
  ])('in %s is guessed', (name, bytes, word) => {
    expect(refusal(Buffer.from(bytes, 'latin1')).message).toContain(`in ${name} it reads "${word}"`);
  });

  it('with one invalid byte among valid ones gets advice to repair it, not to convert it', () => {
    const bytes = Buffer.concat([Buffer.from('Zürich\nBogotá\n'), Buffer.from('J\xf6rg', 'latin1')]);
    const { message, nextStep } = refusal(bytes);
    expect(message).toContain('UTF-8 text except for a few bytes: line 3 has the byte F6');
    expect(nextStep).not.toContain('iconv');
  });

  it('that ends within a character is refused, in UTF-16 too', () => {
    expect(() => read(Buffer.from('abcü').subarray(0, -1))).toThrow('not UTF-8');
    expect(() => read(Buffer.from('\ufeffab', 'utf16le').subarray(0, -1))).toThrow('not valid utf-16le text');
    expect(() => read(Buffer.from('\ufeffa\ud800b', 'utf16le'))).toThrow('not valid utf-16le text');
  });

  it('is distinguished from binary files', () => {
    expect(refusal(Buffer.from('SQLite format 3\0\x10\0')).nextStep).toContain('tidemark import');
    expect(refusal(Buffer.from('PK\x03\x04\x14\0\x06\0')).message).toContain('ZIP archive');
    expect(refusal(Buffer.from([0x1f, 0x8b, 8, 0])).message).toContain('gzip');
  });
});

describe('a named encoding', () => {
  it.each([
    ['windows-1252', 'J\xf6rg \x80\x96', 'Jörg €–'],
    ['cp1252', '\x80', '€'],
    ['latin1', '\x80', '€'],
    ['CP850', 'Z\x81rich', 'Zürich'],
    ['ibm437', '\x9b', '¢'],
    ['cp932', '\x95\x5c', '表'],
    ['utf16', 'a\0b\0', 'ab'],
    ['koi8_r', '\xc1', 'а'],
  ])('%s is known', (name, bytes, value) => {
    expect(read(Buffer.from(bytes, 'latin1'), { encoding: encodingNamed(name), step: 1 })).toBe(value);
  });

  it('is refused for bytes that it does not define', () => {
    for (const name of ['windows-1252', 'iso-8859-2', 'shift_jis'])
      expect(() => read(Buffer.of(97, 10, 0x81), { encoding: encodingNamed(name) }), name).toThrow(
        'there are invalid bytes',
      );
  });

  it('is overridden by a BOM', () => {
    expect(read(Buffer.from('\ufeffé'), { encoding: encodingNamed('cp850') })).toBe('é');
  });

  it('is refused if it is unknown', () => {
    expect(() => encodingNamed('utf-9')).toThrow('"utf-9" is not a supported encoding');
  });
});
