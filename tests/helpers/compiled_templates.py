"""Read and compile each template once in a test process, although most tests build their own renderer or environment."""

from functools import cache

from jinja2 import Environment

from notifier import catalog


def share_email_catalog():
    """Read each built-in ``notice.toml`` only once. A test's own files are read every time."""
    read = catalog._read_template
    read_once = cache(read)
    catalog._read_template = lambda file: (read_once if file.is_relative_to(catalog.TEMPLATES) else read)(file)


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
