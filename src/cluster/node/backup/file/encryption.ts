import { createCipheriv, createDecipheriv, randomBytes, scryptSync } from 'node:crypto'
import { DureError } from '../../../../foundation/errors.ts'

/**
 * The format of an encrypted (sealed) backup file:
 *
 * ```
 * sealed  'DURESEAL' format:u8 salt:16 frame…
 * frame   length:u32, its highest bit set on the last one · that many bytes, encrypted with AES-256-GCM · tag:16
 * ```
 *
 * The key is derived from the passphrase and the salt, so each file has its own. A frame's number is its nonce, so
 * frames cannot be dropped, modified or reordered undetected.
 */
const MAGIC = Buffer.from('DURESEAL\x01', 'latin1')
const SALT_BYTES = 16
const TAG_BYTES = 16
const FRAME_BYTES_MAX = 1 << 20
const LAST = 0x8000_0000
/** The scrypt parameters. Each passphrase guess costs about 100 ms and 32 MiB. */
const SCRYPT_COST = { N: 1 << 15, r: 8, p: 1, maxmem: 64 << 20 }

/** Encrypts a backup as it is written. */
export class BackupEncryptor {
  readonly #key: Buffer
  #frames = 0
  /** The header to write at the start of the encrypted file. */
  readonly head: Uint8Array

  constructor(passphrase: string) {
    const salt = randomBytes(SALT_BYTES)
    this.#key = keyOf(passphrase, salt)
    this.head = Buffer.concat([MAGIC, salt])
  }

  add(bytes: Uint8Array): Uint8Array {
    const frames: Uint8Array[] = []
    for (let at = 0; at < bytes.length; at += FRAME_BYTES_MAX) {
      frames.push(this.#frame(bytes.subarray(at, at + FRAME_BYTES_MAX), 0))
    }
    return Buffer.concat(frames)
  }

  end(): Uint8Array {
    return this.#frame(new Uint8Array(0), LAST)
  }

  #frame(bytes: Uint8Array, last: number): Uint8Array {
    const length = lengthOf(bytes.length, last)
    const cipher = createCipheriv('aes-256-gcm', this.#key, nonceOf(this.#frames++)).setAAD(length)
    return Buffer.concat([length, cipher.update(bytes), cipher.final(), cipher.getAuthTag()])
  }
}

export const isEncrypted = (beginning: Uint8Array): boolean =>
  MAGIC.equals(beginning.subarray(0, MAGIC.length))

/** Decrypts an encrypted backup file incrementally. */
export class BackupDecryptor {
  readonly #path: string
  readonly #passphrase: string
  #key: Buffer | undefined
  #rest: Buffer = Buffer.alloc(0)
  #frames = 0
  #hasEnded = false

  constructor(path: string, passphrase: string) {
    this.#path = path
    this.#passphrase = passphrase
  }

  /** Decrypts the next bytes of the file. Throws `corrupt` if the passphrase is wrong or the file was modified. */
  push(bytes: Uint8Array): readonly Uint8Array[] {
    this.#rest = Buffer.concat([this.#rest, bytes])
    if (this.#key === undefined) {
      const headBytes = MAGIC.length + SALT_BYTES
      if (this.#rest.length < headBytes) return []
      this.#key = keyOf(this.#passphrase, this.#rest.subarray(MAGIC.length, headBytes))
      this.#rest = this.#rest.subarray(headBytes)
    }
    const opened: Uint8Array[] = []
    while (this.#rest.length >= 4) {
      const head = this.#rest.readUInt32LE(0)
      const end = 4 + (head & ~LAST) + TAG_BYTES
      if (this.#hasEnded || end > 4 + FRAME_BYTES_MAX + TAG_BYTES) throw this.#damaged()
      if (this.#rest.length < end) break
      opened.push(this.#open(this.#rest.subarray(0, end)))
      this.#hasEnded = head >= LAST
      this.#rest = this.#rest.subarray(end)
    }
    return opened
  }

  end(): void {
    if (!this.#hasEnded || this.#rest.length > 0) throw this.#damaged('it is truncated')
  }

  #open(frame: Buffer): Uint8Array {
    const decipher = createDecipheriv('aes-256-gcm', this.#key!, nonceOf(this.#frames++))
      .setAAD(frame.subarray(0, 4))
      .setAuthTag(frame.subarray(-TAG_BYTES))
    try {
      return Buffer.concat([decipher.update(frame.subarray(4, -TAG_BYTES)), decipher.final()])
    } catch {
      throw this.#damaged(this.#frames === 1 ? 'the passphrase is wrong, or the file is damaged' : undefined)
    }
  }

  #damaged(found = 'it is damaged'): DureError {
    return new DureError(
      'corrupt',
      `${this.#path} cannot be opened: ${found}; use another copy, or check the passphrase`,
    )
  }
}

const keyOf = (passphrase: string, salt: Uint8Array): Buffer =>
  scryptSync(passphrase.normalize('NFC'), salt, 32, SCRYPT_COST)

function nonceOf(frame: number): Buffer {
  const nonce = Buffer.alloc(12)
  nonce.writeUInt32LE(frame, 0)
  return nonce
}

function lengthOf(length: number, last: number): Buffer {
  const bytes = Buffer.alloc(4)
  bytes.writeUInt32LE(length + last, 0)
  return bytes
}
