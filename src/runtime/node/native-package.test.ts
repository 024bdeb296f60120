import { expect, test } from 'vitest'
import { nativePackage } from './native-package.ts'

test('the error for a missing native package says where it is missing, and how to install it', () => {
  expect(() => nativePackage('no-such-package')).toThrow(
    /^the package no-such-package is not installed where file:.*native-package\.ts can find it: .* lmdb and koffi, .* run `npm install --include=optional`/,
  )
})
