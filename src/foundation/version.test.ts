import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import manifest from '../../package.json' with { type: 'json' }
import { DURE_VERSION } from './version.ts'

// `.ci/check-tag.js` refuses a release while the section of unreleased changes is still there.
test('the first release in the changelog is the version that the package has', () => {
  const changelog = readFileSync(new URL('../../CHANGELOG.md', import.meta.url), 'utf8')
  expect(/^## (?!Unreleased$)(.*)$/m.exec(changelog)?.[1]).toBe(manifest.version)
})

test('nodes say the version that the package has', () => {
  expect(DURE_VERSION).toBe(manifest.version)
})
