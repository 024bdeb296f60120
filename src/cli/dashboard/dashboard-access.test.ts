import { expect, test } from 'vitest'
import { createAccess } from './dashboard-access.ts'

test('each start prints a new token, and also accepts the one of DURE_DASHBOARD_TOKEN', () => {
  const configured = 'a-token-of+the/workers=='
  const [first, second] = [createAccess({}), createAccess({ DURE_DASHBOARD_TOKEN: configured })]
  expect(first).toEqual({ token: expect.stringMatching(/^[0-9a-f]{48}$/), tokens: [first.token] })
  expect(second.tokens).toEqual([second.token, configured])
  expect([first.token, configured]).not.toContain(second.token)
})

test.each(['', 'hunter2', 'hunter2 hunter2 hunter2', 'hunter2hunter2hunter2\n'])(
  'DURE_DASHBOARD_TOKEN=%j is refused, and not shown',
  (value) => {
    const create = () => createAccess({ DURE_DASHBOARD_TOKEN: value })
    expect(create).toThrow('DURE_DASHBOARD_TOKEN needs at least 16')
    expect(create).not.toThrow('hunter2')
  },
)
