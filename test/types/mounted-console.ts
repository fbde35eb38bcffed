/** The console mounts in Express and Hono, although the parameter of `user` has no annotation. */
import express from 'express'
import { Hono } from 'hono'
import { createConsole } from 'holdfast/console'

express().use('/console', createConsole({ user: (request) => request.user }).node)
new Hono().all('/console', createConsole({ user: (context) => context.get('user') }).fetch)
