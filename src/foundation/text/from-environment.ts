import { DureError } from '../errors.ts'

const PREFIX = 'env:'

type Environment = Readonly<Record<string, string | undefined>>

/**
 * Resolves the value of a flag that may hold a secret: `env:NAME` stands for that environment variable, and any other
 * text for itself. Every user of a machine can read the arguments of a process, but not its environment.
 */
export function fromEnvironment(text: string, env: Environment): string {
  if (!text.startsWith(PREFIX)) return text
  const name = text.slice(PREFIX.length)
  // After `env:$NAME`, the text is the secret itself, so the error does not quote it.
  if (!/^\w+$/.test(name))
    throw new DureError(
      'invalid',
      `${PREFIX} is not followed by a variable's name: write env:NAME, without $`,
    )
  const value = Object.hasOwn(env, name) ? env[name] : undefined
  if (!value)
    throw new DureError('invalid', `asked to read ${text}, but ${name} is empty or not set: export it first`)
  return value
}
