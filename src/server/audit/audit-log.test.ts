import { expect, test } from 'vitest'
import { inVirtualTime } from '../../blocks/core/testing/in-virtual-time.ts'
import { utf8 } from '../../foundation/bytes.ts'
import { AUDIT, type AuditRecord, decodeAuditRecords } from '../../ports/access/audit.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import { createLog } from '../log/log.ts'
import { AuditLog } from './audit-log.ts'

test('a user who tries everything causes few audit records, and served requests are still recorded', () =>
  inVirtualTime(async ({ start, runtime, sleep }) => {
    const { dure } = start()
    const audit = new AuditLog(runtime, dure.store, 1, createLog({ level: 'error' }))
    for (let i = 0; i < 10_000; i++) {
      audit.record(`user-${i}`, `read "accounts/${i}"`, false)
      if (i % 1_000 === 0) await sleep(1_000)
    }
    audit.record('an administrator', 'write "+user/billing"', true)
    await sleep(1_000)
    const notes: AuditRecord[] = []
    for await (const { value } of dure.store.range(prefixRange(utf8(AUDIT))))
      notes.push(...decodeAuditRecords(value))
    expect(notes.length).toBeLessThan(300)
    expect(notes.reduce((sum, { count }) => sum + count, 0)).toBe(10_001)
    expect(notes.filter(({ served }) => served)).toMatchObject([{ what: 'write "+user/billing"' }])
    await dure.close()
  }))
