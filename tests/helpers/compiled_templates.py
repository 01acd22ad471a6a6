"""Compile each Jinja template once in a test process, although most tests build their own environment."""

from jinja2 import Environment


def share_compiled_templates():
    """Make environments with the same options reuse each other's compiled templates."""
    compile_template = Environment.compile
    compiled = {}

    def compile_once(environment, source, name=None, *arguments, **options):
        if not isinstance(source, str) or options:
            return compile_template(environment, source, name, *arguments, **options)
        is_escaped = environment.autoescape(name) if callable(environment.autoescape) else environment.autoescape
        key = (
            type(environment),
            is_escaped,
            environment.finalize is None,
            environment.trim_blocks,
            environment.lstrip_blocks,
            environment.keep_trailing_newline,
            frozenset(environment.filters),
            source,
            name,
            *arguments,
        )
        if key not in compiled:
            compiled[key] = compile_template(environment, source, name, *arguments)
        return compiled[key]

    Environment.compile = compile_once
