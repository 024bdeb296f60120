/** The HTTP status of each reason to refuse a request. */
const statuses = {
  invalid: 400,
  'insufficient-funds': 402,
  forbidden: 403,
  'not-found': 404,
  conflict: 409,
  'sold-out': 409,
  undeliverable: 422,
} as const

export type RefusalCode = keyof typeof statuses

export const isRefusalCode = (code: string): code is RefusalCode => Object.hasOwn(statuses, code)

/** A healthy service's answer of "no", as opposed to an outage. */
export class Refusal extends Error {
  readonly code: RefusalCode
  readonly status: number

  constructor(code: RefusalCode, message: string) {
    super(message)
    this.code = code
    this.status = statuses[code]
  }
}
