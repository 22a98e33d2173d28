"""No message shows the password of a URL."""

import pytest
from pydantic import TypeAdapter, ValidationError

from onebaton.core.config.types import RepositoryUrl, ResticPlace
from onebaton.core.errors import OnebatonError
from onebaton.core.state.redaction import hide


@pytest.mark.parametrize("login", ["ops:s3cret", "o@ps:s3@cret", "ops:s3/cret", ":s3cret"])
def test_an_error_and_a_support_archive_hide_it(login):
    text = f'Get "rest:https://{login}@store.example:8000/zone": refused'
    error = OnebatonError(text, details=[text], resolution=text)
    for shown in (str(error), error.message, *error.details, error.resolution, hide(text, ())):
        assert "cret" not in shown
        assert "@store.example:8000/zone" in shown


@pytest.mark.parametrize(
    "url", ["qemu+ssh://root@kvm1:22/system", "docker://registry:5000/base@sha256:0a"]
)
def test_a_url_without_a_password_is_shown_as_it_is(url):
    assert OnebatonError(url).message == url


@pytest.mark.parametrize("kind", [RepositoryUrl, ResticPlace])
@pytest.mark.parametrize("character", "/?#[ %")
def test_a_password_that_breaks_its_url_is_refused_without_being_shown(kind, character):
    with pytest.raises(ValidationError) as caught:
        TypeAdapter(kind).validate_python(f"https://ops:s3c{character}ret@store.example/zone")
    assert "percent-encoded" in caught.value.errors()[0]["msg"]
    encoded = f"https://ops:s3c%{ord(character):X}ret@store.example/zone"
    assert TypeAdapter(kind).validate_python(encoded) == encoded
