import { expect, onTestFinished, test, vi } from 'vitest'
import { renderExamples } from './output/examples.ts'
import { runInProcess } from './testing/run-in-process.ts'

const helpOf = async (...command: readonly string[]): Promise<string> =>
  (await runInProcess([...command, '--help'])).stdout

test('the help of a command lists only the global options that it uses', async () => {
  expect(await helpOf('get')).toMatch(/^ {2}--postgres/m)
  expect(await helpOf('kill')).toMatch(/^ {2}--directory/m)
  expect(await helpOf('kill')).not.toMatch(/--postgres|--keyspace/)
  expect(await helpOf('member')).not.toContain('Global Options')
  expect(await helpOf('node')).not.toContain('Global Options')
})

test('headings are bold only where colors are on', async () => {
  expect(await helpOf()).not.toContain('\u001b')
  onTestFinished(() => void vi.unstubAllEnvs())
  vi.stubEnv('NO_COLOR', undefined).stubEnv('FORCE_COLOR', '1')
  expect(await helpOf()).toContain('\u001b[1mExit codes:\u001b[22m')
})

test('explanations move below their examples in a narrow terminal', () => {
  const examples = [
    ['dure up', 'five nodes'],
    ['dure status --json', ''],
  ] as const
  expect(renderExamples(examples, 21)).toBe('  dure up  five nodes\n  dure status --json')
  expect(renderExamples(examples, 20)).toBe('  dure up\n      five nodes\n  dure status --json')
})
