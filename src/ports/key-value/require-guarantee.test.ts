import { describe, expect, it } from 'vitest'
import type { Guarantees } from './guarantees.ts'
import { requireGuarantee } from './require-guarantee.ts'

const weak: Guarantees = {
  engine: 'redis',
  read: 'eventual',
  durability: 'synced',
  idempotentRetries: false,
  commit: 'key',
  watch: false,
  leases: false,
}

describe('an engine', () => {
  it('may provide the required guarantee or a stronger one', () => {
    requireGuarantee(weak, {})
    requireGuarantee(weak, {
      read: 'eventual',
      durability: 'memory',
      idempotentRetries: false,
      commit: 'key',
    })
  })

  it.each([
    [{ read: 'strong' }, 'read "strong" is required, but the engine "redis" provides only "eventual"'],
    [
      { durability: 'majority-synced' },
      'durability "majority-synced" is required, but the engine "redis" provides only "synced"',
    ],
    [
      { idempotentRetries: true },
      'idempotentRetries "true" is required, but the engine "redis" provides only "false"',
    ],
    [{ leases: true }, 'leases "true" is required, but the engine "redis" provides only "false"'],
    [{ commit: 'partition' }, 'commit "partition" is required, but the engine "redis" provides only "key"'],
  ] as const)('is refused for %o, with the level it can give', (asked, message) => {
    expect(() => requireGuarantee(weak, asked)).toThrow(message)
    expect(() => requireGuarantee(weak, asked)).toThrow(expect.objectContaining({ code: 'unsupported' }))
  })
})
