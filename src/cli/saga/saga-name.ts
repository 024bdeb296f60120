import { InvalidArgumentError } from 'commander'

/** Identifies a saga run, written as `trip/o-17`. */
export interface SagaName {
  readonly saga: string
  readonly id: string
}

export function sagaName(text: string): SagaName {
  const end = text.indexOf('/')
  if (end > 0 && end < text.length - 1) return { saga: text.slice(0, end), id: text.slice(end + 1) }
  throw new InvalidArgumentError('Give its name and its id, such as trip/o-17.')
}
