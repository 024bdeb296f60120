import { DureError } from '../../foundation/errors.ts'

/** The refusal of a query that would leave a transaction open on a connection which the pool takes back. */
export const poolTransactionError = (
  outcome: 'the query was not run' | 'the transaction was rolled back',
  checkOut: string,
): DureError =>
  new DureError(
    'invalid',
    `a query on the pool leaves a transaction open, so ${outcome}: later queries on the pool would not be part of it. Run the transaction on one connection from ${checkOut}`,
  )
