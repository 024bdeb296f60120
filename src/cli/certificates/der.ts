/** The subset of DER (X.690) that is needed to write a certificate. */
export const der = (tag: number, ...parts: readonly Uint8Array[]): Uint8Array => {
  const body = Buffer.concat(parts)
  return Buffer.concat([Buffer.from([tag, ...lengthOf(body.length)]), body])
}

/** A length below 128 is one byte. A longer one is a byte count followed by the length. */
function lengthOf(length: number): readonly number[] {
  if (length < 128) return [length]
  const bytes: number[] = []
  for (let rest = length; rest > 0; rest = Math.floor(rest / 256)) bytes.unshift(rest % 256)
  return [0x80 + bytes.length, ...bytes]
}

export const sequence = (...parts: readonly Uint8Array[]): Uint8Array => der(0x30, ...parts)

/** Encodes the big-endian bytes of a non-negative integer. */
export const integer = (bytes: Uint8Array): Uint8Array =>
  der(0x02, bytes[0]! >= 0x80 ? Buffer.concat([Buffer.of(0), bytes]) : bytes)

export const bitString = (bytes: Uint8Array): Uint8Array => der(0x03, Buffer.of(0), bytes)

export const octetString = (bytes: Uint8Array): Uint8Array => der(0x04, bytes)

export const utf8String = (text: string): Uint8Array => der(0x0c, Buffer.from(text))

/** Encodes an OID such as `2.5.4.3` in base 128, with the first two numbers combined. */
export function objectId(text: string): Uint8Array {
  const [first, second, ...rest] = text.split('.').map(Number)
  const bytes = [first! * 40 + second!, ...rest].flatMap((number) => {
    const septets = [number % 128]
    for (let left = Math.floor(number / 128); left > 0; left = Math.floor(left / 128)) {
      septets.unshift(128 + (left % 128))
    }
    return septets
  })
  return der(0x06, Buffer.from(bytes))
}

/** Years before 2050 have two digits, and later years four (RFC 5280, 4.1.2.5). */
export function time(date: Date): Uint8Array {
  const digits = `${date.toISOString().replaceAll(/[-:T]|\.\d+Z/g, '')}Z`
  return date.getUTCFullYear() < 2050
    ? der(0x17, Buffer.from(digits.slice(2)))
    : der(0x18, Buffer.from(digits))
}
