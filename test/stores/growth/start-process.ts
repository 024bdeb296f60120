import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import { expect, onTestFinished } from 'vitest'

/** Starts a process that ends with the test. */
export function startProcess(file: URL, argument: unknown) {
  const child = spawn(process.execPath, [fileURLToPath(file), JSON.stringify(argument)])
  const ended = Promise.all([once(child, 'exit'), text(child.stderr)]).then(([[code], stderr]) => ({
    code,
    stderr,
  }))
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]()
  const kill = async () => {
    child.kill('SIGKILL')
    await ended
  }
  onTestFinished(kill)
  return {
    ended,
    kill,
    async readLine(): Promise<string> {
      const { value } = await lines.next()
      return value ?? expect.fail(`${file} has ended: ${(await ended).stderr}`)
    },
    resume: () => child.stdin.end(),
  }
}
