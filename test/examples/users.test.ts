import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'

const program = join(import.meta.dirname, '../../examples/users/sign-up.ts')

test('a taken address is refused, and users are found through their indexes', async () => {
  const { stdout } = await promisify(execFile)(process.execPath, [program])
  expect(stdout.trim().split('\n')).toEqual([
    'Annie cannot sign up: the address is taken',
    'ben@example.com belongs to user-1',
    'newest in Seoul: Cho, Ann',
  ])
}, 60_000)
