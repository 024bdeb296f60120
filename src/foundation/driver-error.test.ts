import { expect, test } from 'vitest'
import { driverError } from './driver-error.ts'

const messageFor = (reason: string) => driverError('mysql2', new Error(reason), 'install it').message

test.each([
  "Cannot find package 'mysql2' imported from /app/main.js",
  "Cannot find module 'mysql2/promise'\nRequire stack:\n- /app/main.js",
])('a package that is not installed is reported as missing: %j', (reason) => {
  expect(messageFor(reason)).toBe('install it')
})

test.each([
  "ENOENT: no such file or directory, open '/app/dist/native.wasm'",
  'Dynamic require of "tty" is not supported',
  "Cannot find module 'long'",
])('an installed package that fails to load is reported with its reason: %s', (reason) => {
  expect(messageFor(reason)).toContain(`failed to load: ${reason}`)
  expect(messageFor(reason)).toContain('--external:mysql2')
})
