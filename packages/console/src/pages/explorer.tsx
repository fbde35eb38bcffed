/**
 * The API explorer: every operation in the contracts, and a form that calls the public ones.
 */
import type { Operation } from '../api/types.ts'
import { useQuery } from '../api/use-query.ts'
import { Badge } from '../components/badge.tsx'
import { EmptyState } from '../components/empty-state.tsx'
import { SearchFilter } from '../components/filters.tsx'
import { Loaded } from '../components/loaded.tsx'
import { Card, Page } from '../components/page.tsx'
import { ServiceName } from '../components/values.tsx'
import { useAddress } from '../router.ts'
import { RequestForm } from './explorer/request-form.tsx'
import { Schema } from './explorer/schema.tsx'

/** The address holds the selected `operation` and the search `text`. */
export function ExplorerPage() {
  const { operation: id, text = '' } = useAddress().parameters
  const query = useQuery('GET /api/operations', {}, 10_000)
  const matches = (each: Operation) =>
    `${each.id} ${each.route?.path ?? ''}`.toLowerCase().includes(text.toLowerCase())
  return (
    <Page title="API explorer" description="Generated from the contracts.">
      <Loaded query={query}>
        {({ operations }) => {
          const selected =
            operations.find((each) => each.id === id) ??
            operations.find(({ route }) => route !== null) ??
            operations[0]
          if (selected === undefined) {
            return (
              <EmptyState icon="code" title="No operations are declared">
                Add a <code>command()</code> or a <code>query()</code> to a contract.
              </EmptyState>
            )
          }
          return (
            <div class="explorer">
              <Card>
                <SearchFilter name="text" label="Filter operations" />
                <OperationList operations={operations.filter(matches)} selected={selected} />
              </Card>
              <Details key={selected.id} operation={selected} />
            </div>
          )
        }}
      </Loaded>
    </Page>
  )
}

function OperationList(props: { operations: readonly Operation[]; selected: Operation }) {
  const { urlWith } = useAddress()
  return (
    <div class="scrolls">
      {props.operations.length === 0 && <p class="card-body muted">No operation matches.</p>}
      {[...Map.groupBy(props.operations, ({ service }) => service)].map(([service, operations]) => (
        <ul key={service} class="list">
          <li>
            <strong>
              <ServiceName name={service} />
            </strong>
          </li>
          {operations.map(({ id, name, route }) => (
            <li key={id}>
              <a
                class="row-link truncate"
                href={urlWith({ operation: id })}
                aria-current={id === props.selected.id}
              >
                {name}
              </a>
              <span class={route === null ? 'muted' : 'method'}>{route?.method ?? 'internal'}</span>
            </li>
          ))}
        </ul>
      ))}
    </div>
  )
}

function Details({ operation }: { operation: Operation }) {
  const { id, kind, description, example, errors, requiresAuthentication } = operation
  const badges = (
    <>
      <Badge>{kind}</Badge>
      {requiresAuthentication && <Badge icon="lock">needs a user</Badge>}
    </>
  )
  return (
    <div class="stack scrolls" tabIndex={0}>
      <Card title={id} actions={badges}>
        <div class="card-body stack">
          {description !== null && <p>{description}</p>}
          {example === null ? (
            <p class="muted">
              {operation.route === null
                ? 'Only other services can call this operation. Give it an http route to make it public.'
                : 'This route streams files or events. Try it with curl or the generated client.'}
            </p>
          ) : (
            <RequestForm example={example} />
          )}
        </div>
      </Card>
      <div class="columns">
        <Card title="Input">
          <Schema schema={operation.input} />
        </Card>
        <Card title="Output">
          <Schema schema={operation.output} />
          {errors.length > 0 && (
            <p class="card-body row wraps">
              <span class="muted">Business errors</span>
              {errors.map((name) => (
                <code key={name}>{name}</code>
              ))}
            </p>
          )}
        </Card>
      </div>
    </div>
  )
}
