import { expect, test } from 'vitest'
import { concatBytes, utf8 } from '../../../../foundation/bytes.ts'
import { BackupDecryptor, BackupEncryptor, isEncrypted } from './encryption.ts'

const parts = [utf8('한 부분'), new Uint8Array(3 << 20).fill(7), utf8('the end')]
const seal = new BackupEncryptor('a long passphrase')
const sealed = concatBytes([seal.head, ...parts.map((part) => seal.add(part)), seal.end()])

function opened(bytes: Uint8Array, passphrase = 'a long passphrase'): Uint8Array {
  const unseal = new BackupDecryptor('snapshot.dure', passphrase)
  const found: Uint8Array[] = []
  for (let at = 0; at < bytes.length; at += 100_001)
    found.push(...unseal.push(bytes.subarray(at, at + 100_001)))
  unseal.end()
  return concatBytes(found)
}

test('an encrypted backup decrypts to the original bytes, however it is split into chunks', () => {
  expect([isEncrypted(sealed), isEncrypted(parts[0]!)]).toEqual([true, false])
  expect(Buffer.from(sealed).includes('the end')).toBe(false)
  expect(Buffer.compare(opened(sealed), concatBytes(parts))).toBe(0)
})

test('a wrong passphrase, a changed byte, a missing frame and a truncated file are refused', () => {
  expect(() => opened(sealed, 'another')).toThrow('the passphrase is wrong')
  const changed = new Uint8Array(sealed)
  changed[2 << 20]! ^= 1
  expect(() => opened(changed)).toThrow('it is damaged')
  const firstFrame = seal.head.length + 4 + parts[0]!.length + 16
  expect(() => opened(concatBytes([seal.head, sealed.subarray(firstFrame)]))).toThrow('cannot be opened')
  expect(() => opened(sealed.subarray(0, -20))).toThrow('it is truncated')
  expect(() => opened(concatBytes([sealed, sealed.subarray(-20)]))).toThrow('it is damaged')
})
